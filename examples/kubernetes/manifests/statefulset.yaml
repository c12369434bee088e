apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: app
spec:
  serviceName: app-peers
  replicas: 3
  # No pod is ready until three have found each other, so they must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: app}
  template:
    metadata:
      labels: {app: app}
    spec:
      # Longer than the 20 s that the service allows for Shutdown.
      terminationGracePeriodSeconds: 30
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
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app: app}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: app}
      containers:
        - name: app
          image: oarlock-example:dev
          args:
            - -name=$(POD_NAME)
            - -dir=/data/oarlock
            - -bind=:7400
            - -advertise=[$(POD_IP)]:7400
            - -join=app-peers:7400
            - -bootstrap=3 # change to 0 once the cluster exists
            - -http=:8080
            - -secrets=/etc/oarlock
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # The next two let "kubectl exec app-0 -- /app oarlock status" work without flags.
            - name: OARLOCK_URL
              value: http://127.0.0.1:8080/admin
            - name: OARLOCK_TOKEN
              valueFrom: {secretKeyRef: {name: app-oarlock, key: admin-token}}
          ports:
            - {name: peers-tcp, containerPort: 7400, protocol: TCP}
            - {name: peers-udp, containerPort: 7400, protocol: UDP}
            - {name: http, containerPort: 8080, protocol: TCP}
          # A rollout waits for this probe. It must never restart the pod, however long that takes.
          startupProbe:
            httpGet: {path: /startupz, port: http}
            timeoutSeconds: 15
            periodSeconds: 20
            failureThreshold: 100000
          livenessProbe:
            httpGet: {path: /livez, port: http}
            timeoutSeconds: 3
          readinessProbe:
            httpGet: {path: /readyz, port: http}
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
      volumes:
        - name: secrets
          secret: {secretName: app-oarlock, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
