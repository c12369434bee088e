# The data lives only in the running pods. It is lost if they all stop together.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
spec:
  replicas: 3
  # Pods are replaced one at a time, so a faulty image never holds a majority at once.
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app: app}
  template:
    metadata:
      labels: {app: app}
    spec:
      # Longer than the --shutdown-timeout below.
      terminationGracePeriodSeconds: 130
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          minDomains: 3 # Delete this line for a trial on one machine.
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels: {app: app}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          nodeTaintsPolicy: Honor
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels: {app: app}
      containers:
        - name: app
          image: oarlock-example:dev
          args:
            - --cluster-name=app
            - --name=$(POD_NAME)
            - --dir=/data/oarlock
            - --ephemeral
            - --shards=16 # permanent: at least twice the largest number of pods
            - --bind=:7400
            - --advertise=[$(POD_IP)]:7400
            - --join=app-peers:7400
            - --secret-file=/etc/oarlock/secret
            - --http=:8080
            - --shutdown-timeout=2m # A pod may have to wait for another, or move its replicas.
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # From version 1.35 on, Kubernetes copies this label from the pod's machine.
            - name: OARLOCK_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            # Only a pod of a new template waits for its work to succeed before it is ready.
            - name: OARLOCK_RELEASE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-hash']"}}
            # This ConfigMap exists only while the cluster is being created.
            - name: OARLOCK_BOOTSTRAP
              valueFrom: {configMapKeyRef: {name: app-bootstrap, key: nodes, optional: true}}
            # As variables, the next two also apply to "kubectl exec POD -- /app oarlock status".
            - {name: OARLOCK_LISTEN, value: ":8400"}
            - {name: OARLOCK_TOKEN_FILE, value: /etc/oarlock/admin-token}
            # Tokens have 19 digits with this variable, and after a restore or a recovery. After the loss
            # of all pods, the next cluster needs the variable to exceed such tokens.
            - {name: OARLOCK_TOKENS_FROM_CLOCK, value: "true"}
          ports:
            - {name: peers-tcp, containerPort: 7400, protocol: TCP}
            - {name: peers-udp, containerPort: 7400, protocol: UDP}
            - {name: http, containerPort: 8080, protocol: TCP}
            - {name: admin, containerPort: 8400, protocol: TCP}
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            timeoutSeconds: 3
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 2
            timeoutSeconds: 3
          # There is no CPU limit, because a throttled cluster fails over more slowly.
          resources:
            requests: {cpu: 250m, memory: 512Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secrets, mountPath: /etc/oarlock, readOnly: true}
            - {name: tmp, mountPath: /tmp} # holds the backup of "oarlock recover --backup -"
      volumes:
        - name: data
          emptyDir: {}
        - name: secrets
          secret: {secretName: app-oarlock, defaultMode: 0440}
        - name: tmp
          emptyDir: {}
