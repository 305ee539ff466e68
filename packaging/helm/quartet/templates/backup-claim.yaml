{{- /*
The claim for backups. Helm and Argo CD honour its annotations, but `kubectl apply --prune` deletes
it as soon as a manifest omits it. So it stays in the manifest if `lookup` finds that kubectl manages
it. Without `lookup`, a guard makes such a manifest fail, and kubectl prunes nothing after a failure.

Limit: the guard protects only once a manifest with both the claim and the guard has been applied.
A manifest could detect an unguarded claim only by containing a placeholder of the same name, and
`kubectl apply --force` would replace the backups with that.
*/}}
{{- $name := include "quartet.name" . }}
{{- $claim := printf "%s-backups" $name }}
{{- $volume := .Values.backup.volume }}
{{- $hasClaim := or $volume.retain (and .Values.backup.enabled (not .Values.backup.s3.url) (not $volume.existingClaim)) }}
{{- $service := lookup "v1" "Service" .Release.Namespace $name }}
{{- if and (not $hasClaim) $service (not (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $service)) }}
{{- $existing := lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim }}
{{- $hasClaim = eq .Release.Name (dig "metadata" "labels" "app.kubernetes.io/instance" "" $existing) }}
{{- end }}
{{- if not (include "quartet.seesCluster" .) }}
---
# Keeps `kubectl apply --prune` from deleting the backups. It is immutable once a manifest has had
# their claim, so a later manifest without the claim fails, and kubectl then prunes nothing.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- /* kubectl's error shows only this name. It does not follow fullnameOverride, which renames the claim. */}}
  {{- include "quartet.metadata" (list $ (printf "%s-backups-need-backup.volume.retain" .Release.Name)) | nindent 2 }}
  annotations:
    argocd.argoproj.io/hook: Skip
immutable: {{ $hasClaim }}
{{- /* Installations would reject a chart that changes the data. */}}
data:
  claim: {{ $claim }}
{{- end }}
{{- if $hasClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "quartet.metadata" (list $ $claim) | nindent 2 }}
  annotations:
    {{- include "quartet.keep" . | nindent 4 }}
spec:
  {{- include "quartet.claimSpec" $volume | nindent 2 }}
{{- end }}
