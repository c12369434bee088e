// Package sick tests that work moves off a node with a lasting fault, and stays where it is when a
// fault is brief or shared.
package sick
