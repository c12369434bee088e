package history

import "fmt"

const partitionFormat = "partition %d/%d of %s"

// PartitionName is the Name of the holds of a pool's partition, at one size of the pool.
func PartitionName(pool string, index, size int) string {
	return fmt.Sprintf(partitionFormat, index, size, pool)
}

// ParsePartition is the inverse of PartitionName.
func ParsePartition(name string) (pool string, index, size int, ok bool) {
	_, err := fmt.Sscanf(name, partitionFormat, &index, &size, &pool)
	return pool, index, size, err == nil && size > 0
}
