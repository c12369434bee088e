# Three processes with volumes, on one machine. docs/containers.md has the steps.
name: oarlock-example

x-app: &app
  build:
    context: ../..
    dockerfile: examples/kubernetes/Dockerfile
  restart: unless-stopped
  # Longer than the default --shutdown-timeout of 25 s.
  stop_grace_period: 30s
  # Unlike flags, variables also apply to "/app oarlock", and thus to the health check.
  environment:
    OARLOCK_DIR: /data/oarlock
    OARLOCK_BIND: ":7400"
    OARLOCK_JOIN: app-1:7400,app-2:7400,app-3:7400
    OARLOCK_BOOTSTRAP: "3"
    OARLOCK_HTTP: ":8080"
    OARLOCK_LISTEN: ":8400"
    OARLOCK_SECRET: ${APP_SECRET:?write it to .env}
    OARLOCK_TOKEN: ${APP_TOKEN:?write it to .env}
  # "up --wait" follows this check. Swarm needs "live" instead, because it hides unhealthy containers from DNS.
  healthcheck:
    test: [CMD, /app, oarlock, probe, ready]
    interval: 5s
    timeout: 5s
    start_period: 2m

services:
  app-1:
    <<: *app
    hostname: app-1
    volumes: ["data-1:/data"]
    ports: ["127.0.0.1:8081:8080", "127.0.0.1:8401:8400"]
  app-2:
    <<: *app
    hostname: app-2
    volumes: ["data-2:/data"]
    ports: ["127.0.0.1:8082:8080", "127.0.0.1:8402:8400"]
  app-3:
    <<: *app
    hostname: app-3
    volumes: ["data-3:/data"]
    ports: ["127.0.0.1:8083:8080", "127.0.0.1:8403:8400"]

volumes:
  data-1:
  data-2:
  data-3:
