package bridge

import (
	"context"
	"sync"
)

// Named holds a node's open values of one type by their names. It is kept with State.
type Named[T any] struct{ values sync.Map }

// NamedOf returns the node's values of type T.
func NamedOf[T any](n Node) *Named[T] { return State[Named[T]](n) }

// Get returns the value with that name, or nil.
func (r *Named[T]) Get(name string) *T {
	v, _ := r.values.Load(name)
	found, _ := v.(*T)
	return found
}

// Add stores v unless the name is taken. It returns the value that has the name.
func (r *Named[T]) Add(name string, v *T) *T {
	stored, _ := r.values.LoadOrStore(name, v)
	return stored.(*T)
}

// Remove frees the name if v has it.
func (r *Named[T]) Remove(name string, v *T) { r.values.CompareAndDelete(name, v) }

type implicitKey struct{}

// Implicit marks an Open that the library makes on its own. The program's first Open of the same name
// returns the same value, whichever call comes first.
func Implicit(ctx context.Context) context.Context {
	return context.WithValue(ctx, implicitKey{}, true)
}

// IsImplicit reports whether ctx is marked by Implicit.
func IsImplicit(ctx context.Context) bool { return ctx.Value(implicitKey{}) != nil }
