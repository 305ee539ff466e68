{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "quartet.metadata" (list $ (include "quartet.name" .)) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "quartet.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "quartet.nodeLabels" . | nindent 14 }}
      ports:
        - port: peer
    - from:
        # The chart's jobs, and commands run with `kubectl exec`.
        - podSelector:
            matchLabels:
              {{- include "quartet.instanceLabels" . | nindent 14 }}
        {{- .Values.networkPolicy.clients | default (list (dict "podSelector" dict)) | toYaml | nindent 8 }}
      ports:
        {{- range $port, $_ := omit .Values.ports "peer" }}
        - port: {{ $port }}
        {{- end }}
{{- end }}
