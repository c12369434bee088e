package call

import "context"

// InHandler reports whether ctx belongs to the handler of a call or of a forwarded request.
func InHandler(ctx context.Context) bool {
	outer, _ := ctx.Value(enclosingKey{}).(enclosing)
	return outer.draining != nil
}
