{{- /*
A hook that rejects a change if it would stop a member: a lower replicaCount without `leave`, a
return to restore.enabled, or an image from before a finished upgrade. It asks the cluster, because
a rollback renders no template, and Argo CD renders without `lookup`. An upgrade that is known to
keep the image and all pods runs no job.
*/}}
{{- define "quartet.check" -}}
{{- $name := include "quartet.name" . -}}
{{- $domain := printf "%s-nodes.$(POD_NAMESPACE).svc.%s" $name .Values.clusterDomain -}}
{{- $hosts := list -}}
{{- range until 3 -}}
{{- $hosts = append $hosts (printf "%s-%d.%s" $name . $domain) -}}
{{- end -}}
backoffLimit: 0
activeDeadlineSeconds: 240
template:
  metadata:
    {{- /* A sidecar would keep the job from completing. */}}
    labels:
      {{- include "quartet.podLabels" (list $ "check" (dict "sidecar.istio.io/inject" "false")) | nindent 6 }}
    annotations:
      linkerd.io/inject: disabled
  spec:
    {{- /* An account that the chart creates may not exist yet. */}}
    {{- include "quartet.pod" (list $ ((.Values.serviceAccount).create | empty | ternary (include "quartet.serviceAccount" .) "")) | nindent 4 }}
    restartPolicy: Never
    containers:
      - name: check
        {{- include "quartet.container" . | nindent 8 }}
        command:
          - /bin/sh
          - -c
          - |
            {{- .Files.Get "files/check.sh" | trim | nindent 12 }}
          - check
          {{- include "quartet.adminOptions" . | splitList " " | toYaml | nindent 10 }}
        env:
          {{- include "quartet.adminVariables" (prepend $hosts $) | nindent 10 }}
          - name: NAME
            value: {{ $name | quote }}
          - name: DOMAIN
            value: {{ $domain }}
          - name: COUNT
            value: {{ .Values.restore.enabled | ternary 0 .Values.replicaCount | quote }}
        resources:
          {{- toYaml .Values.backup.resources | nindent 10 }}
        volumeMounts:
          {{- include "quartet.adminMounts" . | nindent 10 }}
    volumes:
      {{- include "quartet.adminVolumes" . | nindent 6 }}
{{- end }}
{{- $current := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quartet.name" .) }}
{{- $image := (include "quartet.container" . | fromYaml).image }}
{{- $keepsImage := and $current (eq (first $current.spec.template.spec.containers).image $image) }}
{{- $keepsPods := and $keepsImage (le (int $current.spec.replicas) (int .Values.replicaCount)) }}
{{- $events := $keepsPods | empty | ternary "pre-upgrade,pre-rollback" "pre-rollback" }}
{{ include "quartet.hook" (dict "root" $ "name" "check" "events" $events "spec" (include "quartet.check" .)) }}
