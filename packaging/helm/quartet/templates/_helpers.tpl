{{/*
`helm upgrade --reuse-values` omits the defaults of values that the previous chart did not have, so
templates must accept that newer values are missing.
*/}}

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

{{/* An object's name, namespace and labels. Takes the root, the name, and optionally more labels. */}}
{{- define "quartet.metadata" -}}
{{- $ := first . -}}
{{- $own := set (include "quartet.instanceLabels" $ | fromYaml) "app.kubernetes.io/version" $.Chart.AppVersion -}}
name: {{ index . 1 }}
{{- /* Without `helm template --namespace`, kubectl still chooses the namespace. */}}
{{- if ne $.Release.Namespace "default" }}
namespace: {{ $.Release.Namespace | quote }}
{{- end }}
labels:
  {{- merge dict (index (append . dict) 2 | default dict) $own ($.Values.commonLabels | default dict) | toYaml | nindent 2 }}
{{- end }}

{{/* A pod's labels. Takes the root, the component, and optionally more labels. */}}
{{- define "quartet.podLabels" -}}
{{- $ := first . -}}
{{- $own := set (include "quartet.instanceLabels" $ | fromYaml) "app.kubernetes.io/component" (index . 1) -}}
{{ merge $own (index (append . dict) 2 | default dict) ($.Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{/* Not empty if `lookup` works, which it does not under `helm template` and Argo CD. */}}
{{- define "quartet.seesCluster" -}}
{{ if lookup "v1" "Secret" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{/* The annotations of an object that must outlast its release. Argo CD prunes despite Helm's. */}}
{{- define "quartet.keep" -}}
helm.sh/resource-policy: keep
argocd.argoproj.io/sync-options: Prune=false,Delete=false
{{- end }}

{{/*
A generated Secret. Takes the root, and the Secret's name, type, data and annotations.

Under Helm it is a hook that exists only to create or change the Secret. A rollback applies an old
manifest but not its upgrade hooks, so it cannot bring back old values. `helm template` generates
new values each time. There the Secret is immutable, so the API server keeps the first ones.
*/}}
{{- define "quartet.generatedSecret" -}}
{{- $ := .root }}
{{- $existing := lookup "v1" "Secret" $.Release.Namespace .name }}
{{- /* With `helm template --dry-run=server`, each run is an installation. Omitted, it could be pruned. */}}
{{- if or $.Release.IsInstall (not (deepEqual $existing.data .data)) }}
{{- $isHook := include "quartet.seesCluster" $ }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "quartet.metadata" (list $ .name) | nindent 2 }}
  annotations:
    {{- include "quartet.keep" $ | nindent 4 }}
    {{- if $isHook }}
    helm.sh/hook: pre-install,pre-upgrade
    # After the check, so that a rejected upgrade changes nothing.
    helm.sh/hook-weight: "1"
    {{- end }}
    {{- with .annotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
type: {{ .type }}
{{- if not $isHook }}
immutable: true
{{- end }}
data:
  {{- toYaml .data | nindent 2 }}
{{- end }}
{{- end }}

{{- define "quartet.authSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-auth" (include "quartet.name" .)) }}
{{- end }}

{{- define "quartet.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "quartet.name" .)) }}
{{- end }}

{{/* Not empty if clients verify the certificate with the Secret's ca.crt, and not the system's CAs. */}}
{{- define "quartet.hasCA" -}}
{{- if and .Values.tls.enabled (not .Values.tls.systemCAs) -}}
{{- $data := and .Values.tls.existingSecret (lookup "v1" "Secret" .Release.Namespace .Values.tls.existingSecret).data -}}
{{ if or (not $data) (get $data "ca.crt") }}true{{ end }}
{{- end -}}
{{- end }}

{{/* The login of the ServiceMonitor. A Secret without metrics-password may serve an older image. */}}
{{- define "quartet.metricsUser" -}}
{{- $data := (lookup "v1" "Secret" .Release.Namespace (include "quartet.authSecret" .)).data | default dict -}}
{{- $isNew := and (not $data) (not .Values.auth.existingSecret) (include "quartet.seesCluster" .) -}}
{{ .Values.serviceMonitor.user | default (or $isNew (get $data "metrics-password") | empty | ternary "default" "metrics") }}
{{- end }}

{{/* The host names of the certificate, as a JSON array. The wildcard covers future pods. */}}
{{- define "quartet.certificateNames" -}}
{{- $name := include "quartet.name" . -}}
{{- $short := printf "%s.%s" $name .Release.Namespace -}}
{{- $suffix := printf "svc.%s" .Values.clusterDomain -}}
{{- $pods := printf "*.%s-nodes.%s.%s" $name .Release.Namespace $suffix -}}
{{- $own := list $pods $name $short (printf "%s.svc" $short) (printf "%s.%s" $short $suffix) "localhost" -}}
{{- concat $own .Values.tls.extraNames (list .Values.tls.serverName | compact) | toJson -}}
{{- end }}

{{/* --memory-limit in MiB. The schema restricts the quantity to these units. */}}
{{- define "quartet.memoryLimit" -}}
{{- $limit := .Values.resources.limits.memory -}}
{{- $units := dict "M" 1e6 "G" 1e9 "T" 1e12 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- $bytes := mulf (regexFind "^[0-9.]+" $limit) (get $units (regexFind "[A-Za-z]+$" $limit)) -}}
{{- divf (mulf $bytes .Values.memoryLimitPercent) 100 1048576 | floor | int64 }}Mi
{{- end }}

{{- define "quartet.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ .name | default (.create | empty | ternary "" (include "quartet.name" $)) }}{{ end -}}
{{- end }}

{{/* The fields that the pods of nodes and jobs share. Takes the root and the service account. */}}
{{- define "quartet.pod" -}}
{{- $ := first . -}}
{{- /* If this field is removed, the API server keeps its previous value. */ -}}
serviceAccountName: {{ last . | default "default" }}
automountServiceAccountToken: false
{{- /* Service links would define variables that start with QUARTET_. */}}
enableServiceLinks: false
securityContext:
  {{- if $.Values.openShift }}
  {{- omit $.Values.podSecurityContext "runAsUser" "runAsGroup" "fsGroup" | toYaml | nindent 2 }}
  {{- else }}
  {{- toYaml $.Values.podSecurityContext | nindent 2 }}
  {{- end }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $field }}
{{ $field }}:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "quartet.container" -}}
{{- $image := printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) -}}
image: {{ list $image .Values.image.digest | compact | join "@" | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  {{- toYaml .Values.securityContext | nindent 2 }}
{{- end }}

{{/* The variables with which commands connect. Takes the root and the hosts. */}}
{{- define "quartet.clientVariables" -}}
{{- $ := first . -}}
{{- $hasCA := include "quartet.hasCA" $ -}}
{{- $addresses := list -}}
{{- range rest . -}}
{{- $addresses = append $addresses (printf "%s%s:%d" (and $.Values.tls.enabled (not $hasCA) | ternary "rediss://" "") . (int $.Values.ports.resp)) -}}
{{- end -}}
- name: QUARTET_AT
  value: {{ join "," $addresses }}
{{- if $hasCA }}
- name: QUARTET_CACERT
  value: /etc/quartet/tls/ca.crt
{{- end }}
{{- if and $.Values.tls.enabled $.Values.tls.serverName }}
- name: QUARTET_SNI
  value: {{ $.Values.tls.serverName | quote }}
{{- end }}
{{- end }}

{{/*
The variables, mounts and volumes with which a job logs in as `admin`, whom no change of the
cluster's users can lock out. The variables take the root and the hosts.
*/}}
{{- define "quartet.adminVariables" -}}
- name: POD_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
{{ include "quartet.clientVariables" . }}
{{- end }}

{{- define "quartet.adminOptions" -}}
--user=admin --requirepass-file=/etc/quartet/auth/admin-password
{{- end }}

{{- define "quartet.adminMounts" -}}
- name: auth
  mountPath: /etc/quartet/auth
  readOnly: true
{{- if include "quartet.hasCA" . }}
- name: tls
  mountPath: /etc/quartet/tls
  readOnly: true
{{- end }}
{{- end }}

{{/* They are optional, because Argo CD runs the check before it creates the Secrets. */}}
{{- define "quartet.adminVolumes" -}}
- name: auth
  secret:
    secretName: {{ include "quartet.authSecret" . }}
    optional: true
    defaultMode: 0440
    items:
      - key: admin-password
        path: admin-password
{{- if include "quartet.hasCA" . }}
- name: tls
  secret:
    secretName: {{ include "quartet.tlsSecret" . }}
    optional: true
    defaultMode: 0440
    items:
      - key: ca.crt
        path: ca.crt
{{- end }}
{{- end }}

{{/*
A hook that runs a job. Takes the root, and the job's name, events and spec. `kubectl apply` treats
it as an ordinary job, which is immutable, so its name changes with its spec.
*/}}
{{- define "quartet.hook" -}}
{{- $name := printf "%s-%s-%s" (include "quartet.name" .root) .name (sha256sum .spec | trunc 6) -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "quartet.metadata" (list .root $name) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ .events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  ttlSecondsAfterFinished: 3600
  {{- .spec | nindent 2 }}
{{- end }}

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
{{- with .Values.backup.s3 }}
{{- if and .url .credentialsSecret }}
- name: s3-credentials
  secret:
    secretName: {{ .credentialsSecret }}
    defaultMode: 0440
    items:
      - key: credentials
        path: credentials
{{- else if and .url .roleArn }}
- name: s3-credentials
  projected:
    defaultMode: 0440
    sources:
      - serviceAccountToken:
          audience: sts.amazonaws.com
          path: token
{{- end }}
{{- end }}
{{- end }}

{{/* The service account of the pods that use the location of the backups. */}}
{{- define "quartet.backupAccount" -}}
{{ .Values.backup.s3.serviceAccountName | default (include "quartet.serviceAccount" .) }}
{{- end }}

{{/* The variables that lead to the bucket's credentials, apart from those of existingSecret. */}}
{{- define "quartet.s3Variables" -}}
{{- with .Values.backup.s3 }}
{{- if and .url .region }}
- name: AWS_REGION
  value: {{ .region | quote }}
{{- end }}
{{- if and .url .credentialsSecret }}
- name: AWS_SHARED_CREDENTIALS_FILE
  value: /etc/quartet/s3/credentials
{{- else if and .url .roleArn }}
- name: AWS_ROLE_ARN
  value: {{ .roleArn | quote }}
- name: AWS_WEB_IDENTITY_TOKEN_FILE
  value: /etc/quartet/s3/token
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that the containers of the jobs and the archiver share. It ends inside volumeMounts. */}}
{{- define "quartet.backupContainer" -}}
{{- $s3 := .Values.backup.s3 -}}
{{- if and $s3.url (not (or $s3.existingSecret $s3.credentialsSecret $s3.roleArn $s3.serviceAccountName)) }}
{{- fail "backup.s3.url needs credentials; set backup.s3.existingSecret, credentialsSecret, roleArn or serviceAccountName" }}
{{- else if and $s3.credentialsSecret $s3.roleArn }}
{{- fail "the bucket can have only one source of credentials; set backup.s3.credentialsSecret or backup.s3.roleArn" }}
{{- end -}}
{{ include "quartet.container" . }}
resources:
  {{- toYaml .Values.backup.resources | nindent 2 }}
{{- if and $s3.url $s3.existingSecret }}
envFrom:
  - secretRef:
      name: {{ $s3.existingSecret }}
{{- end }}
volumeMounts:
  - name: backups
    mountPath: {{ $s3.url | empty | ternary "/backups" "/tmp" }}
  {{- if and $s3.url (or $s3.credentialsSecret $s3.roleArn) }}
  - name: s3-credentials
    mountPath: /etc/quartet/s3
    readOnly: true
  {{- end }}
{{- end }}
