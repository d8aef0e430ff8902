package speed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// cpuSplit gives an application's processes and a cluster's processes separate CPUs, as if they ran on separate hosts.
type cpuSplit struct{ application, cluster unix.CPUSet }

// readCPUs returns a split in which both sides have all CPUs of this process, and a split in which each side has half of them. With
// only one CPU, both splits are the same.
func readCPUs() (shared, halves cpuSplit, _ error) {
	var all unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		return shared, halves, fmt.Errorf("read the CPU affinity: %w", err)
	}
	if shared = (cpuSplit{all, all}); all.Count() < 2 {
		return shared, shared, nil
	}
	halves.cluster = all
	for cpu := 0; halves.application.Count() < all.Count()/2; cpu++ {
		if all.IsSet(cpu) {
			halves.application.Set(cpu)
			halves.cluster.Clear(cpu)
		}
	}
	return shared, halves, nil
}

// apply pins the application's processes, and the cluster's processes, which it identifies by a working directory in dir.
func (s cpuSplit) apply(dir string, applicationPIDs ...int) error {
	var errs []error
	for _, pid := range applicationPIDs {
		errs = append(errs, pinThreads("/proc/"+strconv.Itoa(pid), s.application))
	}
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, p := range processes {
		if cwd, _ := os.Readlink(p + "/cwd"); strings.HasPrefix(cwd+"/", dir+"/") { // fails if the process has exited or belongs to another user
			errs = append(errs, pinThreads(p, s.cluster))
		}
	}
	return errors.Join(errs...)
}

// pinThreads sets the affinity of each thread of a process. Later threads and children inherit the affinity.
func pinThreads(process string, cpus unix.CPUSet) error {
	for range 2 { // The second pass finds the threads that started during the first.
		threads, _ := os.ReadDir(process + "/task") // fails if the process has exited
		for _, thread := range threads {
			id, _ := strconv.Atoi(thread.Name()) // the kernel lists only numbers
			if err := unix.SchedSetaffinity(id, &cpus); err != nil && !errors.Is(err, unix.ESRCH) {
				return fmt.Errorf("set the CPU affinity of %s: %w", process, err)
			}
		}
	}
	return nil
}
