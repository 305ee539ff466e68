{{- if not .Values.auth.existingSecret }}
{{- /* Existing values win. `lookup` finds none under `helm template`. */}}
{{- $name := include "quartet.authSecret" . }}
{{- $existing := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "quartet.labels" . | nindent 4 }}
  annotations:
    {{- include "quartet.keep" . | nindent 4 }}
type: Opaque
data:
  {{- range list "cluster-secret" "password" "admin-password" }}
  {{ . }}: {{ get $existing . | default (randAlphaNum 48 | b64enc) | quote }}
  {{- end }}
{{- end }}
