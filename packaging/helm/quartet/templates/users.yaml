{{- /* A hook that applies an ACL file after each installation and upgrade. */}}
{{- define "quartet.users" -}}
{{- $login := include "quartet.adminOptions" . -}}
backoffLimit: 2
template:
  metadata:
    labels:
      {{- include "quartet.podLabels" (list $ "users") | nindent 6 }}
  spec:
    {{- include "quartet.pod" (list $ (include "quartet.serviceAccount" .)) | nindent 4 }}
    restartPolicy: Never
    containers:
      - name: users
        {{- include "quartet.container" . | nindent 8 }}
        command:
          - /bin/sh
          - -c
          - quartet wait --deadline=240s {{ $login }} && quartet users apply /etc/quartet/users/users.acl {{ $login }}
        env:
          {{- include "quartet.adminVariables" (list $ (printf "%s.$(POD_NAMESPACE).svc.%s" (include "quartet.name" .) .Values.clusterDomain)) | nindent 10 }}
        resources:
          {{- toYaml .Values.backup.resources | nindent 10 }}
        volumeMounts:
          {{- include "quartet.adminMounts" . | nindent 10 }}
          - name: users
            mountPath: /etc/quartet/users
            readOnly: true
    volumes:
      {{- include "quartet.adminVolumes" . | nindent 6 }}
      - name: users
        secret:
          secretName: {{ .Values.auth.usersSecret }}
          defaultMode: 0440
{{- end }}
{{- if and .Values.auth.usersSecret (not .Values.restore.enabled) }}
{{ include "quartet.hook" (dict "root" $ "name" "users" "events" "post-install,post-upgrade" "spec" (include "quartet.users" .)) }}
{{- end }}
