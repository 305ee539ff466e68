{{- if (.Values.backup.follow).enabled }}
{{- $name := include "quartet.name" . }}
{{- $_ := required "backup.follow needs a bucket; set backup.s3.url" .Values.backup.s3.url }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "quartet.metadata" (list $ (printf "%s-archiver" $name)) | nindent 2 }}
spec:
  replicas: {{ .Values.restore.enabled | ternary 0 1 }}
  # The old pod runs until the new one has a base, so that a rollout leaves no gap.
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  progressDeadlineSeconds: {{ int .Values.backup.timeoutSeconds }}
  selector:
    matchLabels:
      {{- include "quartet.instanceLabels" $ | nindent 6 }}
      app.kubernetes.io/component: archiver
  template:
    metadata:
      labels:
        {{- include "quartet.podLabels" (list $ "archiver") | nindent 8 }}
    spec:
      {{- include "quartet.pod" (list $ (include "quartet.backupAccount" .)) | nindent 6 }}
      containers:
        - name: archiver
          args:
            - backup
            - {{ .Values.backup.s3.url | quote }}
            - --follow
            - --keep-for={{ .Values.backup.follow.keepFor | default "7d" }}
            - --deadline=60s
            {{- include "quartet.adminOptions" . | splitList " " | toYaml | nindent 12 }}
          env:
            {{- include "quartet.adminVariables" (list $ (printf "%s.$(POD_NAMESPACE).svc.%s" $name .Values.clusterDomain)) | nindent 12 }}
            {{- with include "quartet.s3Variables" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
            - name: QUARTET_READY_FILE
              value: /tmp/ready
          # The image of 0.3.0 creates no such file.
          readinessProbe:
            exec:
              command: [/bin/sh, -c, "test -e /tmp/ready || ! quartet backup --help | grep -q -e --ready-file"]
            timeoutSeconds: 5
          {{- include "quartet.backupContainer" . | nindent 10 }}
            {{- include "quartet.adminMounts" . | nindent 12 }}
      volumes:
        {{- include "quartet.backupVolume" . | nindent 8 }}
        {{- include "quartet.adminVolumes" . | nindent 8 }}
{{- end }}
