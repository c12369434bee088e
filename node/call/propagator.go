package call

import (
	"context"
	"fmt"
	"strings"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/client/call"
)

// A Propagator carries values of the caller's context, such as a trace, to the handler's context.
// The map converts to OpenTelemetry's propagation.MapCarrier.
type Propagator interface {
	// Inject adds up to 16 KiB of names and values to carrier.
	Inject(ctx context.Context, carrier map[string]string)
	// Extract returns the handler's context, which must be derived from ctx.
	Extract(ctx context.Context, carrier map[string]string) context.Context
}

func inject(ctx context.Context, p Propagator) (metadata [][]byte, err error) {
	if p == nil {
		return nil, nil
	}
	carrier, size := map[string]string{}, 0
	p.Inject(ctx, carrier)
	for name, value := range carrier {
		metadata, size = append(metadata, []byte(name), []byte(value)), size+len(name)+len(value)
	}
	if size > call.MaxMetadata {
		return nil, fmt.Errorf("%w: the propagator injected %d bytes, at most %d are allowed", node.ErrTooLarge, size, call.MaxMetadata)
	}
	return metadata, nil
}

func extract(ctx context.Context, p Propagator, metadata [][]byte) context.Context {
	if p == nil {
		return ctx
	}
	carrier := make(map[string]string, len(metadata)/2)
	for ; len(metadata) >= 2; metadata = metadata[2:] {
		if name := string(metadata[0]); !strings.HasPrefix(name, headerPrefix) {
			carrier[name] = string(metadata[1])
		}
	}
	return p.Extract(ctx, carrier)
}
