{{- if .Values.restore.enabled }}
{{- /* These are not hooks, because Helm deletes an existing object before it creates a hook. */}}
{{- if not .Release.IsInstall }}
{{- fail "restore.enabled would stop all nodes, so it is only for `helm install`; set it to false" }}
{{- end }}
{{- $name := include "quartet.name" . }}
# The StatefulSet gives this claim to its first pod.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-0
  labels:
    {{- include "quartet.nodeLabels" . | nindent 4 }}
  annotations:
    {{- include "quartet.keep" . | nindent 4 }}
spec:
  {{- include "quartet.claimSpec" .Values.persistence | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore
  labels:
    {{- include "quartet.labels" . | nindent 4 }}
spec:
  backoffLimit: 2
  template:
    metadata:
      labels:
        {{- include "quartet.instanceLabels" . | nindent 8 }}
        app.kubernetes.io/component: restore
    spec:
      {{- include "quartet.pod" . | nindent 6 }}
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
          {{- include "quartet.backupContainer" . | nindent 10 }}
            - name: data
              mountPath: /var/lib/quartet
      volumes:
        {{- include "quartet.backupVolume" . | nindent 8 }}
        - name: data
          persistentVolumeClaim:
            claimName: data-{{ $name }}-0
{{- end }}
