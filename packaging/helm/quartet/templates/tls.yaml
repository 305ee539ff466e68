{{- if and .Values.tls.existingSecret .Values.tls.certManager.issuerRef }}
{{- fail "the certificate can have only one source; unset tls.existingSecret or tls.certManager.issuerRef" }}
{{- end }}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- $secret := include "quartet.tlsSecret" . }}
{{- $names := include "quartet.certificateNames" . | fromJsonArray }}
{{- $addresses := prepend .Values.tls.extraAddresses "127.0.0.1" }}
{{- if .Values.tls.certManager.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "quartet.metadata" (list $ (include "quartet.name" .)) | nindent 2 }}
spec:
  secretName: {{ $secret }}
  dnsNames:
    {{- toYaml $names | nindent 4 }}
  ipAddresses:
    {{- toYaml $addresses | nindent 4 }}
  usages: [digital signature, key encipherment, server auth]
  issuerRef:
    {{- toYaml .Values.tls.certManager.issuerRef | nindent 4 }}
{{- else }}
{{- /*
The CA has its own Secret, which no pod mounts. It signs a new certificate if the certificate's
Secret is missing, or the names, validity or CA have changed, so clients keep their ca.crt.
*/}}
{{- $caSecret := printf "%s-ca" (include "quartet.name" .) }}
{{- $ca := dict }}
{{- with (lookup "v1" "Secret" .Release.Namespace $caSecret).data }}
{{- $ca = buildCustomCert (get . "tls.crt") (get . "tls.key") }}
{{- else }}
{{- $ca = genCA "Quartet CA" 3650 }}
{{- end }}
{{- $inputs := list $names $addresses .Values.tls.days $ca.Cert | toJson | sha256sum }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $secret }}
{{- $certificate := dict }}
{{- if eq (dig "metadata" "annotations" "checksum/inputs" "" $existing) $inputs }}
{{- $certificate = buildCustomCert (get $existing.data "tls.crt") (get $existing.data "tls.key") }}
{{- else }}
{{- $certificate = genSignedCert "Quartet node" $addresses $names (int .Values.tls.days) $ca }}
{{- end }}
{{- $caData := dict "tls.crt" (b64enc $ca.Cert) "tls.key" (b64enc $ca.Key) }}
{{- $data := dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $certificate.Cert) "tls.key" (b64enc $certificate.Key) }}
{{- include "quartet.generatedSecret" (dict "root" $ "type" "kubernetes.io/tls" "name" $caSecret "data" $caData) }}
{{- include "quartet.generatedSecret" (dict "root" $ "type" "kubernetes.io/tls" "name" $secret "data" $data "annotations" (dict "checksum/inputs" $inputs)) }}
{{- end }}
{{- end }}
