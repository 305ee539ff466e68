{{- if .Values.backup.enabled }}
{{- $name := include "quartet.name" . }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "quartet.metadata" (list $ (printf "%s-backup" $name)) | nindent 2 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  suspend: {{ .Values.restore.enabled }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: {{ int .Values.backup.timeoutSeconds }}
      template:
        metadata:
          labels:
            {{- include "quartet.podLabels" (list $ "backup") | nindent 12 }}
        spec:
          {{- include "quartet.pod" (list $ (include "quartet.backupAccount" .)) | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              args:
                - backup
                - {{ include "quartet.backupLocation" . | quote }}
                - --keep={{ .Values.backup.keep }}
                - --deadline=60s
                {{- include "quartet.adminOptions" . | splitList " " | toYaml | nindent 16 }}
              env:
                {{- include "quartet.adminVariables" (list $ (printf "%s.$(POD_NAMESPACE).svc.%s" $name .Values.clusterDomain)) | nindent 16 }}
                {{- with include "quartet.s3Variables" . | trim }}
                {{- . | nindent 16 }}
                {{- end }}
              {{- include "quartet.backupContainer" . | nindent 14 }}
                {{- include "quartet.adminMounts" . | nindent 16 }}
          volumes:
            {{- include "quartet.backupVolume" . | nindent 12 }}
            {{- include "quartet.adminVolumes" . | nindent 12 }}
{{- end }}
