// Package hop has what both protocols of forwarding share: an Attempt and its Result, the description
// of the client's connection, and the responses of the forwarding node.
package hop
