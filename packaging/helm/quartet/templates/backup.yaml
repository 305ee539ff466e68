{{- if .Values.backup.enabled }}
{{- $name := include "quartet.name" . }}
{{- if not (or .Values.backup.s3.url .Values.backup.volume.existingClaim) }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}-backups
  labels:
    {{- include "quartet.labels" . | nindent 4 }}
  annotations:
    {{- include "quartet.keep" . | nindent 4 }}
spec:
  {{- include "quartet.claimSpec" .Values.backup.volume | nindent 2 }}
---
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  labels:
    {{- include "quartet.labels" . | nindent 4 }}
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
            {{- include "quartet.instanceLabels" . | nindent 12 }}
            app.kubernetes.io/component: backup
        spec:
          {{- include "quartet.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              args:
                - backup
                - {{ include "quartet.backupLocation" . | quote }}
                - --keep={{ .Values.backup.keep }}
                - --at={{ $name }}.$(POD_NAMESPACE).svc.{{ .Values.clusterDomain }}:{{ .Values.ports.resp }}
                - --deadline=60s
                # No change of the cluster's users can lock this one out.
                - --user=admin
                - --requirepass-file=/etc/quartet/auth/admin-password
                {{- if .Values.tls.enabled }}
                - --cacert=/etc/quartet/tls/ca.crt
                {{- end }}
              env:
                - name: POD_NAMESPACE
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.namespace
              {{- include "quartet.backupContainer" . | nindent 14 }}
                - name: auth
                  mountPath: /etc/quartet/auth
                  readOnly: true
                {{- if .Values.tls.enabled }}
                - name: tls
                  mountPath: /etc/quartet/tls
                  readOnly: true
                {{- end }}
          volumes:
            {{- include "quartet.backupVolume" . | nindent 12 }}
            - name: auth
              secret:
                secretName: {{ include "quartet.authSecret" . }}
                defaultMode: 0440
                items:
                  - key: admin-password
                    path: admin-password
            {{- if .Values.tls.enabled }}
            - name: tls
              secret:
                secretName: {{ include "quartet.tlsSecret" . }}
                defaultMode: 0440
                items:
                  - key: ca.crt
                    path: ca.crt
            {{- end }}
{{- end }}
