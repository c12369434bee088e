// Package hop has what a search and package shared both need: an Attempt and its Result, the description
// of the client's connection, and the responses of the forwarding node.
package hop
