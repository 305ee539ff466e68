apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "quartet.metadata" (list $ (include "quartet.name" .)) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "quartet.nodeLabels" . | nindent 6 }}
