{{- $name := include "quartet.name" . }}
{{- if not .Values.restore.enabled }}
{{- $job := lookup "batch/v1" "Job" .Release.Namespace (printf "%s-restore" $name) }}
{{- $isWaiting := eq "OnDelete" (lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "updateStrategy" "type" "") }}
{{- if and $job $isWaiting (not (dig "status" "succeeded" 0 $job)) }}
{{- fail (printf "the restore has not succeeded; wait for job/%s-restore, or read its log, uninstall the release and restore again" $name) }}
{{- end }}
{{- else }}
{{- if not .Release.IsInstall }}
{{- fail "restore.enabled would stop all nodes, so it is only for `helm install`; set it to false" }}
{{- end }}
# The StatefulSet creates the first pod's claim. It is in no manifest, so nothing prunes it.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "quartet.metadata" (list $ (printf "%s-restore" $name)) | nindent 2 }}
spec:
  backoffLimit: 2
  template:
    metadata:
      labels:
        {{- include "quartet.podLabels" (list $ "restore") | nindent 8 }}
    spec:
      {{- include "quartet.pod" (list $ (include "quartet.backupAccount" .)) | nindent 6 }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      restartPolicy: Never
      containers:
        - name: restore
          args:
            - restore
            - {{ list (include "quartet.backupLocation" .) .Values.restore.name | compact | join "/" | quote }}
            - --data=/var/lib/quartet
            {{- with .Values.restore.time }}
            - --time={{ . }}
            {{- end }}
            {{- with .Values.restore.cluster }}
            - --cluster={{ . }}
            {{- end }}
          {{- with include "quartet.s3Variables" . | trim }}
          env:
            {{- . | nindent 12 }}
          {{- end }}
          {{- include "quartet.backupContainer" . | nindent 10 }}
            - name: data
              mountPath: /var/lib/quartet
      volumes:
        {{- include "quartet.backupVolume" . | nindent 8 }}
        - name: data
          persistentVolumeClaim:
            claimName: data-{{ $name }}-0
{{- end }}
