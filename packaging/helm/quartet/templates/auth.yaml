{{- if not .Values.auth.existingSecret }}
{{- $name := include "quartet.authSecret" . }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict | deepCopy }}
{{- $keys := list "cluster-secret" "password" "admin-password" }}
{{- /* This key switches the ServiceMonitor's login, which an existing cluster's image may lack. */}}
{{- if not $data }}
{{- $keys = append $keys "metrics-password" }}
{{- end }}
{{- range $keys }}
{{- $_ := set $data . (get $data . | default (randAlphaNum 48 | b64enc)) }}
{{- end }}
{{- include "quartet.generatedSecret" (dict "root" $ "name" $name "type" "Opaque" "data" $data) }}
{{- end }}
