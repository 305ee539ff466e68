{{- $name := include "quartet.name" . }}
{{- $domain := printf "%s-nodes.$(POD_NAMESPACE).svc.%s" $name .Values.clusterDomain }}
{{- /*
--join lists exactly the initial members, so a second cluster can form only if all of them have
empty volumes. The list does not grow beyond three, so scaling does not restart the other pods.
*/}}
{{- $initialMembers := list }}
{{- range until (min .Values.replicaCount 3 | int) }}
{{- $initialMembers = append $initialMembers (printf "%s-%d.%s:%d" $name . $domain (int $.Values.ports.peer)) }}
{{- end }}
{{- if lt (sub .Values.terminationGracePeriodSeconds .Values.stopDelaySeconds) 30 }}
{{- fail "a node needs time to transfer its leaderships; set terminationGracePeriodSeconds at least 30 above stopDelaySeconds" }}
{{- end }}
{{- $ports := .Values.ports }}
{{- if ne (len $ports) (values $ports | toStrings | uniq | len) }}
{{- fail "two ports have the same number" }}
{{- end }}
{{- if not (regexMatch "^[a-z][-a-z0-9]*$" $name) }}
{{- fail "the name must start with a letter and contain no dot, because it names a Service" }}
{{- end }}
{{- $firstRemoved := printf "%s-%d" $name (int .Values.replicaCount) }}
{{- if and .Release.IsInstall (not (lookup "apps/v1" "StatefulSet" .Release.Namespace $name)) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s" $firstRemoved)) }}
{{- fail (printf "the claim data-%s belongs to a larger cluster; raise replicaCount to that cluster's size, or delete the claim if its node has left" $firstRemoved) }}
{{- end }}
# Whether nodes with empty volumes may bootstrap a cluster. After a restore they may not, so a failed
# restore cannot end in an empty cluster. A restore adds the key `restored` as stringData, which
# later manifests do not remove. That is the only reason why this is a Secret.
apiVersion: v1
kind: Secret
metadata:
  {{- include "quartet.metadata" (list $ (printf "%s-bootstrap" $name)) | nindent 2 }}
data:
  QUARTET_BOOTSTRAP_EXPECT: {{ len $initialMembers | toString | b64enc }}
{{- if .Values.restore.enabled }}
stringData:
  restored: ""
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "quartet.metadata" (list $ $name) | nindent 2 }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ $name }}-nodes
  # No pod is ready before a quorum runs, so pods cannot start one by one.
  podManagementPolicy: Parallel
  {{- $account := include "quartet.serviceAccount" . }}
  {{- /*
  During a restore, the pods name a service account that does not exist. The controller then creates
  the first claim, but no pod. Applied to a running cluster, this stops no pod because of OnDelete.
  The API server also rejects it there, because it has added the defaults of RollingUpdate.
  */}}
  {{- if .Values.restore.enabled }}
  {{- $account = printf "%s-waits-for-restore" $name }}
  updateStrategy:
    type: OnDelete
  {{- end }}
  selector:
    matchLabels:
      {{- include "quartet.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "quartet.podLabels" (list $ "node" .Values.podLabels) | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "quartet.pod" (list $ $account) | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- range $key, $rule := dict "kubernetes.io/hostname" .Values.spread.machines "topology.kubernetes.io/zone" .Values.spread.zones }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $rule }}
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              {{- include "quartet.nodeLabels" $ | nindent 14 }}
        {{- end }}
      containers:
        # There is no stop hook, because a pod cannot distinguish a restart from a scale-down.
        - name: quartet
          {{- include "quartet.container" . | nindent 10 }}
          args:
            - start
            - --data=/var/lib/quartet
            - {{ printf "--listen=%s" .Values.listen | quote }}
            - --advertise=$(POD_NAME).{{ $domain }}
            - --join={{ join "," $initialMembers }}
            - --resp-port={{ .Values.ports.resp }}
            - --standalone-port={{ .Values.ports.standalone }}
            - --http-port={{ .Values.ports.http }}
            - --peer-port={{ .Values.ports.peer }}
            - --shards={{ .Values.shards }}
            - --replicas={{ .Values.replicasPerShard }}
            - --cores={{ .Values.cores }}
            - --memory-limit={{ include "quartet.memoryLimit" . }}
            - --stop-delay={{ .Values.stopDelaySeconds }}s
            - --wait-if-left
            - --cluster-secret-file=/etc/quartet/auth/cluster-secret
            - --admin-password-file=/etc/quartet/auth/admin-password
            {{- if .Values.tls.enabled }}
            - --tls-cert=/etc/quartet/tls/tls.crt
            - --tls-key=/etc/quartet/tls/tls.key
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          envFrom:
            - secretRef:
                name: {{ $name }}-bootstrap
          env:
            # After a restore, this empty value unsets the one above.
            - name: QUARTET_BOOTSTRAP_EXPECT
              valueFrom:
                secretKeyRef:
                  name: {{ $name }}-bootstrap
                  key: restored
                  optional: true
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            {{- with .Values.zoneFieldPath }}
            - name: QUARTET_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: {{ quote . }}
            {{- end }}
            {{- with $ports.sentinel }}
            - name: QUARTET_SENTINEL_PORT
              value: {{ quote . }}
            {{- end }}
            {{- with .Values.region }}
            - name: QUARTET_REGION
              value: {{ quote . }}
            {{- end }}
            {{- if .Values.holdUpgrade }}
            # An earlier image ignores this variable, but would reject the flag.
            - name: QUARTET_HOLD_UPGRADE
              value: "true"
            {{- end }}
            # This key exists only while the cluster secret is being rotated.
            - name: QUARTET_OLD_CLUSTER_SECRET
              valueFrom:
                secretKeyRef:
                  name: {{ include "quartet.authSecret" . }}
                  key: old-cluster-secret
                  optional: true
            # The node reads the password from here, and so do commands run with `kubectl exec`.
            - name: QUARTET_REQUIREPASS
              valueFrom:
                secretKeyRef:
                  name: {{ include "quartet.authSecret" . }}
                  key: password
            - name: QUARTET_METRICS_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: {{ include "quartet.authSecret" . }}
                  key: metrics-password
                  optional: true
            {{- include "quartet.clientVariables" (list $ (printf "$(POD_NAME).%s" $domain)) | nindent 12 }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            {{- range $port, $number := $ports }}
            - name: {{ $port }}
              containerPort: {{ $number }}
            {{- end }}
          # The probes need neither TLS nor a login. A large data directory can take minutes to load.
          startupProbe:
            httpGet:
              path: /healthz
              port: http
            {{- mergeOverwrite (dict "periodSeconds" 2 "timeoutSeconds" 2 "failureThreshold" 900) ((.Values.probes).startup | default dict) | toYaml | nindent 12 }}
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            {{- mergeOverwrite (dict "periodSeconds" 10 "timeoutSeconds" 5 "failureThreshold" 3) ((.Values.probes).liveness | default dict) | toYaml | nindent 12 }}
          # Without scope=node, one shard without a leader would remove every pod from the Service.
          readinessProbe:
            httpGet:
              path: /readyz?scope=node
              port: http
            {{- mergeOverwrite (dict "periodSeconds" 2 "timeoutSeconds" 2 "failureThreshold" 3) ((.Values.probes).readiness | default dict) | toYaml | nindent 12 }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/quartet
            - name: tmp
              mountPath: /tmp
            - name: auth
              mountPath: /etc/quartet/auth
              readOnly: true
            {{- if .Values.tls.enabled }}
            - name: tls
              mountPath: /etc/quartet/tls
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: auth
          secret:
            secretName: {{ include "quartet.authSecret" . }}
            defaultMode: 0440
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ include "quartet.tlsSecret" . }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        {{- include "quartet.claimSpec" .Values.persistence | nindent 8 }}
