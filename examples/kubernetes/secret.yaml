# Create this Secret once, as README.md shows. It is outside manifests/ so that applying that folder
# never replaces it. The service refuses to start with the placeholders, which are too short.
apiVersion: v1
kind: Secret
metadata:
  name: app-oarlock
type: Opaque
immutable: true
stringData:
  secret: "${SECRET}"
  admin-token: "${TOKEN}"
