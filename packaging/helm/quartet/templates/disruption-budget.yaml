apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "quartet.name" . }}
  labels:
    {{- include "quartet.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "quartet.nodeLabels" . | nindent 6 }}
