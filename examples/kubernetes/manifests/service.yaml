# Nodes find each other through this name, before any of them is ready. The name also lists terminating
# pods, so new pods can take over the data of pods that were all deleted together.
apiVersion: v1
kind: Service
metadata:
  name: app-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: app}
  ports:
    - {name: peers-tcp, port: 7400, targetPort: peers-tcp, protocol: TCP}
    - {name: peers-udp, port: 7400, targetPort: peers-udp, protocol: UDP}
---
# The admin API and the dashboard of any ready pod.
apiVersion: v1
kind: Service
metadata:
  name: app-admin
spec:
  selector: {app: app}
  ports:
    - {name: admin, port: 8400, targetPort: admin, protocol: TCP}
---
# The service's own requests. Any ready pod forwards them to the pod that runs their key.
apiVersion: v1
kind: Service
metadata:
  name: app
spec:
  selector: {app: app}
  ports:
    - {name: http, port: 80, targetPort: http, protocol: TCP}
