# Build from the root of the repository:
#   docker build -f examples/kubernetes/Dockerfile -t oarlock-example:dev .
FROM golang:1.26 AS build
WORKDIR /src
COPY . .
# The tag embeds the time zones, which the empty image lacks.
RUN CGO_ENABLED=0 go build -tags timetzdata -o /app ./examples/kubernetes
RUN mkdir -p /writable/data /writable/tmp

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /app /app
# A new volume at /data takes the owner of this directory. --dev and piped backups use /tmp.
COPY --from=build --chown=65532:65532 /writable/ /
USER 65532:65532
ENTRYPOINT ["/app"]
