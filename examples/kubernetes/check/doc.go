// Package check tests the Kubernetes manifests. It is a module of its own, so that oarlock's users
// do not depend on the Kubernetes API.
package check
