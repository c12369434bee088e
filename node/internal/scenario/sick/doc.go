// Package sick tests nodes with faults: slow processes and links, failing, full and damaged disks, and
// crashes at any write. Such a node must still close. Work moves off a node with a lasting fault, and
// stays where it is when a fault is brief or shared.
package sick
