package etcdapi

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.etcd.io/etcd/api/v3/etcdserverpb/gw"
	electiongw "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb/gw"
	lockgw "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb/gw"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/oarlock/oarlock/node/etcdapi/internal/service"
)

// maxBodyBytes is enough for the largest request in JSON.
const maxBodyBytes = 8 << 20

func (s *Server) httpHandler() (http.Handler, error) {
	gateway, err := s.gateway()
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("/v3/", gateway)
	mux.HandleFunc("/v3beta/", func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context())
		r.URL.Path = strings.Replace(r.URL.Path, "/v3beta/", "/v3/", 1)
		gateway.ServeHTTP(w, r)
	})
	mux.HandleFunc("GET /version", s.serveVersion)
	mux.HandleFunc("GET /health", s.serveHealth)
	// A web page must not write to a port on loopback through its visitor's browser.
	return http.NewCrossOriginProtection().Handler(http.MaxBytesHandler(mux, maxBodyBytes)), nil
}

// gateway returns etcd's own translation from JSON to gRPC.
func (s *Server) gateway() (http.Handler, error) {
	mux := runtime.NewServeMux(runtime.WithMarshalerOption(runtime.MIMEWildcard, &runtime.JSONPb{
		MarshalOptions:   protojson.MarshalOptions{UseProtoNames: true},
		UnmarshalOptions: protojson.UnmarshalOptions{DiscardUnknown: true},
	}))
	conn := s.client.ActiveConnection()
	err := errors.Join(
		gw.RegisterKVHandler(s.ctx, mux, conn),
		gw.RegisterWatchHandler(s.ctx, mux, conn),
		gw.RegisterLeaseHandler(s.ctx, mux, conn),
		gw.RegisterClusterHandler(s.ctx, mux, conn),
		gw.RegisterMaintenanceHandler(s.ctx, mux, conn),
		gw.RegisterAuthHandler(s.ctx, mux, conn),
		lockgw.RegisterLockHandler(s.ctx, mux, conn),
		electiongw.RegisterElectionHandler(s.ctx, mux, conn),
	)
	return mux, err
}

func (s *Server) serveVersion(w http.ResponseWriter, r *http.Request) {
	if s.service.AwaitJoined(r.Context()) != nil {
		http.Error(w, "the node has not joined its cluster", http.StatusServiceUnavailable)
		return
	}
	writeJSON(w, http.StatusOK, map[string]string{"etcdserver": service.Version, "etcdcluster": service.Version, "storage": service.Version})
}

// serveHealth needs no quorum with ?serializable=true, which liveness probes use.
func (s *Server) serveHealth(w http.ResponseWriter, r *http.Request) {
	err := s.node.Healthy()
	if err == nil && r.URL.Query().Get("serializable") != "true" {
		err = s.service.Healthy(r.Context())
	}
	if err != nil {
		writeJSON(w, http.StatusServiceUnavailable, map[string]string{"health": "false", "reason": status.Convert(err).Message()})
		return
	}
	writeJSON(w, http.StatusOK, map[string]string{"health": "true", "reason": ""})
}

func writeJSON(w http.ResponseWriter, code int, fields map[string]string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(fields) // The client may have left.
}
