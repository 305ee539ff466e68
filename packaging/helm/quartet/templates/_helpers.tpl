{{/* The prefix of all names. A CronJob's name, with "-backup", may have 52 characters. */}}
{{- define "quartet.name" -}}
{{- $derived := contains "quartet" .Release.Name | ternary .Release.Name (printf "%s-quartet" .Release.Name) -}}
{{- .Values.fullnameOverride | default $derived | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{- define "quartet.instanceLabels" -}}
app.kubernetes.io/name: quartet
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Selects the nodes, and not the pods of jobs. */}}
{{- define "quartet.nodeLabels" -}}
{{ include "quartet.instanceLabels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "quartet.labels" -}}
{{ include "quartet.instanceLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
{{- end }}

{{/* The annotations of an object that must outlast its release. Argo CD prunes despite Helm's. */}}
{{- define "quartet.keep" -}}
helm.sh/resource-policy: keep
argocd.argoproj.io/sync-options: Prune=false,Delete=false
{{- end }}

{{- define "quartet.authSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-auth" (include "quartet.name" .)) }}
{{- end }}

{{- define "quartet.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "quartet.name" .)) }}
{{- end }}

{{/* The host names of the certificate, as a JSON array. The wildcard covers future pods. */}}
{{- define "quartet.certificateNames" -}}
{{- $name := include "quartet.name" . -}}
{{- $short := printf "%s.%s" $name .Release.Namespace -}}
{{- $suffix := printf "svc.%s" .Values.clusterDomain -}}
{{- $pods := printf "*.%s-nodes.%s.%s" $name .Release.Namespace $suffix -}}
{{- $own := list $pods $name $short (printf "%s.svc" $short) (printf "%s.%s" $short $suffix) "localhost" -}}
{{- concat $own .Values.tls.extraNames | toJson -}}
{{- end }}

{{/* --memory-limit in MiB. The schema restricts the quantity to these units. */}}
{{- define "quartet.memoryLimit" -}}
{{- $limit := .Values.resources.limits.memory -}}
{{- $units := dict "M" 1e6 "G" 1e9 "T" 1e12 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- $bytes := mulf (regexFind "^[0-9.]+" $limit) (get $units (regexFind "[A-Za-z]+$" $limit)) -}}
{{- divf (mulf $bytes .Values.memoryLimitPercent) 100 1048576 | floor | int64 }}Mi
{{- end }}

{{/* The fields that the pods of nodes and jobs share. */}}
{{- define "quartet.pod" -}}
automountServiceAccountToken: false
{{- /* Service links would define variables that start with QUARTET_. */}}
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $field }}
{{ $field }}:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "quartet.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  {{- toYaml .Values.securityContext | nindent 2 }}
{{- end }}

{{/* The restore job creates the first pod's claim, which must match the StatefulSet's template. */}}
{{- define "quartet.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .storageClass }}
storageClassName: {{ . | quote }}
{{- end }}
resources:
  requests:
    storage: {{ .size | quote }}
{{- end }}

{{- define "quartet.backupLocation" -}}
{{ .Values.backup.s3.url | default "/backups" | trimSuffix "/" }}
{{- end }}

{{/* The volume that the backup and restore jobs need: the backups, or room to stage files for S3. */}}
{{- define "quartet.backupVolume" -}}
- name: backups
  {{- if .Values.backup.s3.url }}
  emptyDir: {}
  {{- else }}
  persistentVolumeClaim:
    claimName: {{ .Values.backup.volume.existingClaim | default (printf "%s-backups" (include "quartet.name" .)) }}
  {{- end }}
{{- end }}

{{/* The fields that the containers of both jobs share. It ends inside volumeMounts. */}}
{{- define "quartet.backupContainer" -}}
{{ include "quartet.container" . }}
resources:
  {{- toYaml .Values.backup.resources | nindent 2 }}
{{- if .Values.backup.s3.url }}
envFrom:
  - secretRef:
      name: {{ required "backup.s3.url needs credentials; set backup.s3.existingSecret" .Values.backup.s3.existingSecret }}
{{- end }}
volumeMounts:
  - name: backups
    mountPath: {{ .Values.backup.s3.url | empty | ternary "/backups" "/tmp" }}
{{- end }}
