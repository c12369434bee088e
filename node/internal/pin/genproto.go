//go:build pin

// Package pin keeps a requirement in go.mod that go mod tidy would remove. It is never built.
package pin

// cockroachdb/errors requires a version of genproto from before that module was split. Without a
// later version, the imports of gRPC are ambiguous in a module that requires oarlock.
import _ "google.golang.org/genproto/protobuf/field_mask"
