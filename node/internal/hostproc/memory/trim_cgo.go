//go:build cgo && linux

package memory

/*
#include <stddef.h>

// Only glibc has this function. With another C library, a weak symbol is null.
extern int malloc_trim(size_t) __attribute__((weak));

static void trim(void) {
	if (malloc_trim) malloc_trim(0);
}
*/
import "C"

func trim() { C.trim() }
