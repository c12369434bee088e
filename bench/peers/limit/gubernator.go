package main

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/oarlock/oarlock/node/limit"
)

// The field numbers and enum values of Gubernator's API that the benchmark uses.
const (
	fieldItems = 1 // of GetRateLimitsReq and GetRateLimitsResp

	fieldName, fieldKey, fieldHits, fieldLimit               = 1, 2, 3, 4 // of RateLimitReq
	fieldDuration, fieldAlgorithm, fieldBehavior, fieldBurst = 5, 6, 7, 8

	fieldStatus, fieldError = 1, 5 // of RateLimitResp
	fieldPeerCount          = 3    // of HealthCheckResp

	leakyBucket          = 1
	batching, noBatching = 0, 1
	underLimit           = 0
)

func dialGubernator(addr string) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithNoProxy(), grpc.WithDefaultCallOptions(grpc.ForceCodec(rawCodec{})))
}

// awaitGubernator waits until a server knows all of its peers.
func awaitGubernator(ctx context.Context, addr string) error {
	conn, err := dialGubernator(addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	return await(ctx, func() error {
		var reply message
		if err := conn.Invoke(ctx, "/pb.gubernator.V1/HealthCheck", message{}, &reply); err != nil {
			return err
		}
		if peers := reply.number(fieldPeerCount); peers != members {
			return fmt.Errorf("gubernator knows %d of %d peers", peers, members)
		}
		return nil
	})
}

func gubernatorAllow(conn *grpc.ClientConn, r limit.Rate, behavior int) allowFunc {
	common := message{}.withBytes(fieldName, []byte("api")).withNumber(fieldHits, 1).
		withNumber(fieldLimit, r.Count).withNumber(fieldDuration, int(r.Per.Milliseconds())).withNumber(fieldBurst, r.Burst).
		withNumber(fieldAlgorithm, leakyBucket).withNumber(fieldBehavior, behavior)
	return func(ctx context.Context, key string) (bool, error) {
		item := append(message{}.withBytes(fieldKey, []byte(key)), common...)
		var reply message
		if err := conn.Invoke(ctx, "/pb.gubernator.V1/GetRateLimits", message{}.withBytes(fieldItems, item), &reply); err != nil {
			return false, err
		}
		result := reply.bytes(fieldItems)
		if text := result.bytes(fieldError); len(result) == 0 || len(text) > 0 {
			return false, fmt.Errorf("gubernator made no decision: %q", text)
		}
		return result.number(fieldStatus) == underLimit, nil
	}
}

// A message is an encoded protocol buffer.
type message []byte

func (m message) withNumber(field protowire.Number, v int) message {
	return protowire.AppendVarint(protowire.AppendTag(m, field, protowire.VarintType), uint64(v))
}

func (m message) withBytes(field protowire.Number, v []byte) message {
	return protowire.AppendBytes(protowire.AppendTag(m, field, protowire.BytesType), v)
}

func (m message) number(field protowire.Number) uint64 {
	v, _ := protowire.ConsumeVarint(m.value(field))
	return v
}

func (m message) bytes(field protowire.Number) message {
	v, _ := protowire.ConsumeBytes(m.value(field))
	return v
}

// value returns the encoded value of a field, or nil.
func (m message) value(field protowire.Number) []byte {
	for {
		found, _, size := protowire.ConsumeField(m)
		switch {
		case size < 0:
			return nil
		case found == field:
			return m[protowire.SizeTag(field):size]
		}
		m = m[size:]
	}
}

// rawCodec lets gRPC send and receive messages that are already encoded.
type rawCodec struct{}

func (rawCodec) Name() string                  { return "proto" }
func (rawCodec) Marshal(v any) ([]byte, error) { return v.(message), nil }

func (rawCodec) Unmarshal(data []byte, v any) error {
	*v.(*message) = data
	return nil
}
