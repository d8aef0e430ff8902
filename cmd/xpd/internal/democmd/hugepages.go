package democmd

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
)

const (
	hugePagesFile = "/proc/sys/vm/nr_hugepages"

	// hugePagesPerNode is the value of shared_memory_size_in_huge_pages for buffersInHugePages and 2 MiB pages, rounded
	// up. A larger reservation might fail, because huge pages need contiguous memory.
	hugePagesPerNode   = 80
	buffersInHugePages = "128MB" // shared_buffers of each node
)

// reserveHugePages reserves huge pages for the given number of nodes, and returns a function that releases them. If the
// kernel cannot spare the memory, PostgreSQL runs without huge pages. See docs/internals/decisions/huge-pages.md.
func reserveHugePages(nodes int) (release func() error, err error) {
	before, err := os.ReadFile(hugePagesFile)
	if errors.Is(err, os.ErrNotExist) {
		return func() error { return nil }, nil // The kernel does not support huge pages.
	}
	if err != nil {
		return nil, fmt.Errorf("reserve huge pages: %w", err)
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(before)))
	if err != nil {
		return nil, fmt.Errorf("reserve huge pages: %w", err)
	}
	if err := setHugePages(n + nodes*hugePagesPerNode); err != nil {
		return nil, err
	}
	return func() error { return setHugePages(n) }, nil
}

func setHugePages(n int) error {
	if err := os.WriteFile(hugePagesFile, []byte(strconv.Itoa(n)), 0); err != nil {
		return fmt.Errorf("reserve huge pages: %w", err)
	}
	return nil
}
