# Generated from packaging/helm/quartet by `python3 -m tests.kubernetes.run --update`.
# It needs the Secrets quartet-auth and quartet-tls: see docs/operations/kubernetes.md.
---
# Source: quartet/templates/disruption-budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quartet
  labels:
    app.kubernetes.io/instance: quartet
    app.kubernetes.io/name: quartet
    app.kubernetes.io/version: 0.4.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: quartet
      app.kubernetes.io/instance: "quartet"
      app.kubernetes.io/component: node
---
# Source: quartet/templates/statefulset.yaml
# Whether nodes with empty volumes may bootstrap a cluster. After a restore they may not, so a failed
# restore cannot end in an empty cluster. A restore adds the key `restored` as stringData, which
# later manifests do not remove. That is the only reason why this is a Secret.
apiVersion: v1
kind: Secret
metadata:
  name: quartet-bootstrap
  labels:
    app.kubernetes.io/instance: quartet
    app.kubernetes.io/name: quartet
    app.kubernetes.io/version: 0.4.0
data:
  QUARTET_BOOTSTRAP_EXPECT: Mw==
---
# Source: quartet/templates/backup-claim.yaml
# Keeps `kubectl apply --prune` from deleting the backups. It is immutable once a manifest has had
# their claim, so a later manifest without the claim fails, and kubectl then prunes nothing.
apiVersion: v1
kind: ConfigMap
metadata:
  name: quartet-backups-need-backup.volume.retain
  labels:
    app.kubernetes.io/instance: quartet
    app.kubernetes.io/name: quartet
    app.kubernetes.io/version: 0.4.0
  annotations:
    argocd.argoproj.io/hook: Skip
immutable: true
data:
  claim: quartet-backups
---
# Source: quartet/templates/backup-claim.yaml
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: quartet-backups
  labels:
    app.kubernetes.io/instance: quartet
    app.kubernetes.io/name: quartet
    app.kubernetes.io/version: 0.4.0
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: "50Gi"
---
# Source: quartet/templates/services.yaml
# Gives each pod its host name. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: quartet-nodes
  labels:
    app.kubernetes.io/component: nodes
    app.kubernetes.io/instance: quartet
    app.kubernetes.io/name: quartet
    app.kubernetes.io/version: 0.4.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: quartet
    app.kubernetes.io/instance: "quartet"
    app.kubernetes.io/component: node
  ports:
    - name: http
      port: 7101
      targetPort: http
      appProtocol: https
    - name: peer
      port: 7201
      targetPort: peer
      appProtocol: tcp
    - name: resp
      port: 7001
      targetPort: resp
      appProtocol: tcp
    - name: sentinel
      port: 26379
      targetPort: sentinel
      appProtocol: tcp
    - name: standalone
      port: 7379
      targetPort: standalone
      appProtocol: tcp
---
# Source: quartet/templates/services.yaml
# For clients. It has only ready pods, and no peer port.
apiVersion: v1
kind: Service
metadata:
  name: quartet
  labels:
    app.kubernetes.io/instance: quartet
    app.kubernetes.io/name: quartet
    app.kubernetes.io/version: 0.4.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: quartet
    app.kubernetes.io/instance: "quartet"
    app.kubernetes.io/component: node
  ports:
    - name: http
      port: 7101
      targetPort: http
      appProtocol: https
    - name: resp
      port: 7001
      targetPort: resp
      appProtocol: tcp
    - name: sentinel
      port: 26379
      targetPort: sentinel
      appProtocol: tcp
    - name: standalone
      port: 7379
      targetPort: standalone
      appProtocol: tcp
---
# Source: quartet/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quartet
  labels:
    app.kubernetes.io/instance: quartet
    app.kubernetes.io/name: quartet
    app.kubernetes.io/version: 0.4.0
spec:
  replicas: 3
  serviceName: quartet-nodes
  # No pod is ready before a quorum runs, so pods cannot start one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: quartet
      app.kubernetes.io/instance: "quartet"
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/component: node
        app.kubernetes.io/instance: quartet
        app.kubernetes.io/name: quartet
    spec:
      serviceAccountName: default
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: quartet
              app.kubernetes.io/instance: "quartet"
              app.kubernetes.io/component: node
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: quartet
              app.kubernetes.io/instance: "quartet"
              app.kubernetes.io/component: node
      containers:
        # There is no stop hook, because a pod cannot distinguish a restart from a scale-down.
        - name: quartet
          image: "localhost/quartet:0.4.0"
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          args:
            - start
            - --data=/var/lib/quartet
            - "--listen=0.0.0.0"
            - --advertise=$(POD_NAME).quartet-nodes.$(POD_NAMESPACE).svc.cluster.local
            - --join=quartet-0.quartet-nodes.$(POD_NAMESPACE).svc.cluster.local:7201,quartet-1.quartet-nodes.$(POD_NAMESPACE).svc.cluster.local:7201,quartet-2.quartet-nodes.$(POD_NAMESPACE).svc.cluster.local:7201
            - --resp-port=7001
            - --standalone-port=7379
            - --http-port=7101
            - --peer-port=7201
            - --shards=32
            - --replicas=3
            - --cores=2
            - --memory-limit=1024Mi
            - --stop-delay=5s
            - --wait-if-left
            - --cluster-secret-file=/etc/quartet/auth/cluster-secret
            - --admin-password-file=/etc/quartet/auth/admin-password
            - --tls-cert=/etc/quartet/tls/tls.crt
            - --tls-key=/etc/quartet/tls/tls.key
          envFrom:
            - secretRef:
                name: quartet-bootstrap
          env:
            # After a restore, this empty value unsets the one above.
            - name: QUARTET_BOOTSTRAP_EXPECT
              valueFrom:
                secretKeyRef:
                  name: quartet-bootstrap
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
            - name: QUARTET_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: "spec.nodeName"
            - name: QUARTET_SENTINEL_PORT
              value: "26379"
            # This key exists only while the cluster secret is being rotated.
            - name: QUARTET_OLD_CLUSTER_SECRET
              valueFrom:
                secretKeyRef:
                  name: quartet-auth
                  key: old-cluster-secret
                  optional: true
            # The node reads the password from here, and so do commands run with `kubectl exec`.
            - name: QUARTET_REQUIREPASS
              valueFrom:
                secretKeyRef:
                  name: quartet-auth
                  key: password
            - name: QUARTET_METRICS_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: quartet-auth
                  key: metrics-password
                  optional: true
            - name: QUARTET_AT
              value: $(POD_NAME).quartet-nodes.$(POD_NAMESPACE).svc.cluster.local:7001
            - name: QUARTET_CACERT
              value: /etc/quartet/tls/ca.crt
          ports:
            - name: http
              containerPort: 7101
            - name: peer
              containerPort: 7201
            - name: resp
              containerPort: 7001
            - name: sentinel
              containerPort: 26379
            - name: standalone
              containerPort: 7379
          # The probes need neither TLS nor a login. A large data directory can take minutes to load.
          startupProbe:
            httpGet:
              path: /healthz
              port: http
            failureThreshold: 900
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            failureThreshold: 3
            periodSeconds: 10
            timeoutSeconds: 5
          # Without scope=node, one shard without a leader would remove every pod from the Service.
          readinessProbe:
            httpGet:
              path: /readyz?scope=node
              port: http
            failureThreshold: 3
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
          volumeMounts:
            - name: data
              mountPath: /var/lib/quartet
            - name: tmp
              mountPath: /tmp
            - name: auth
              mountPath: /etc/quartet/auth
              readOnly: true
            - name: tls
              mountPath: /etc/quartet/tls
              readOnly: true
      volumes:
        - name: tmp
          emptyDir: {}
        - name: auth
          secret:
            secretName: quartet-auth
            defaultMode: 0440
        - name: tls
          secret:
            secretName: quartet-tls
            defaultMode: 0440
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: "10Gi"
---
# Source: quartet/templates/backup.yaml
apiVersion: batch/v1
kind: CronJob
metadata:
  name: quartet-backup
  labels:
    app.kubernetes.io/instance: quartet
    app.kubernetes.io/name: quartet
    app.kubernetes.io/version: 0.4.0
spec:
  schedule: "17 3 * * *"
  suspend: false
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 21600
      template:
        metadata:
          labels:
            app.kubernetes.io/component: backup
            app.kubernetes.io/instance: quartet
            app.kubernetes.io/name: quartet
        spec:
          serviceAccountName: default
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            runAsGroup: 10001
            runAsNonRoot: true
            runAsUser: 10001
            seccompProfile:
              type: RuntimeDefault
          restartPolicy: Never
          containers:
            - name: backup
              args:
                - backup
                - "/backups"
                - --keep=7
                - --deadline=60s
                - --user=admin
                - --requirepass-file=/etc/quartet/auth/admin-password
              env:
                - name: POD_NAMESPACE
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.namespace
                - name: QUARTET_AT
                  value: quartet.$(POD_NAMESPACE).svc.cluster.local:7001
                - name: QUARTET_CACERT
                  value: /etc/quartet/tls/ca.crt
              image: "localhost/quartet:0.4.0"
              imagePullPolicy: IfNotPresent
              terminationMessagePolicy: FallbackToLogsOnError
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                  - ALL
                readOnlyRootFilesystem: true
              resources:
                requests:
                  cpu: 100m
                  memory: 256Mi
              volumeMounts:
                - name: backups
                  mountPath: /backups
                - name: auth
                  mountPath: /etc/quartet/auth
                  readOnly: true
                - name: tls
                  mountPath: /etc/quartet/tls
                  readOnly: true
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: quartet-backups
            - name: auth
              secret:
                secretName: quartet-auth
                optional: true
                defaultMode: 0440
                items:
                  - key: admin-password
                    path: admin-password
            - name: tls
              secret:
                secretName: quartet-tls
                optional: true
                defaultMode: 0440
                items:
                  - key: ca.crt
                    path: ca.crt
