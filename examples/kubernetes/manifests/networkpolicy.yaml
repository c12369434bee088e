# Probes come from the kubelet, which a network policy does not block.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: app
spec:
  podSelector:
    matchLabels: {app: app}
  policyTypes: [Ingress]
  ingress:
    # Only this service's pods reach the node's port, which also carries forwarded requests.
    - from:
        - podSelector:
            matchLabels: {app: app}
      ports:
        - {port: 7400, protocol: TCP}
        - {port: 7400, protocol: UDP}
    # Prometheus and labelled pods reach the metrics, the admin API and the dashboard.
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
        - podSelector:
            matchLabels: {app-admin-client: "true"}
      ports:
        - {port: 8400, protocol: TCP}
    # Every pod in the namespace may use the service. Add your ingress controller here.
    - from:
        - podSelector: {}
      ports:
        - {port: 8080, protocol: TCP}
