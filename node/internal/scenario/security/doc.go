// Package security tests secrets, certificates, cluster names and their migrations on whole nodes.
package security
