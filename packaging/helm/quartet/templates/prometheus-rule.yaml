{{- if (.Values.prometheusRule).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "quartet.metadata" (list $ (include "quartet.name" .) .Values.prometheusRule.labels) | nindent 2 }}
spec:
  {{- $rules := .Files.Get "files/alerts.yml" }}
  {{- with .Values.prometheusRule.runbookBaseUrl }}
  {{- $rules = regexReplaceAllLiteral "runbook_url: '[^#]*" $rules (print "runbook_url: '" .) }}
  {{- end }}
  {{- $rules | fromYaml | toYaml | nindent 2 }}
{{- end }}
