package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// CPUTimes holds the totals of the engine's threads.
type CPUTimes struct {
	Running time.Duration
	Waiting time.Duration // for a CPU, while a thread had work
}

// ReadCPUTimes returns the times since the start of the process. They are zero if the kernel does not provide them.
func (p *Process) ReadCPUTimes() (total CPUTimes) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.PID()))
	for _, file := range files {
		var running, waiting int64
		text, _ := os.ReadFile(file) // The thread may have ended.
		_, _ = fmt.Sscan(string(text), &running, &waiting)
		total.Running, total.Waiting = total.Running+time.Duration(running), total.Waiting+time.Duration(waiting)
	}
	return total
}
