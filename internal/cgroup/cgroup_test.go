package cgroup_test

import (
	"os"
	"testing"
	"testing/fstest"
	"time"

	"github.com/xpd-platform/xpd/internal/cgroup"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestCPUQuota_hasTheUsageOfItsGroup(t *testing.T) {
	t.Parallel()
	for name, files := range map[string]map[string]string{
		"version 2, with a stricter parent": {
			"proc/self/cgroup":          "0::/a/b\n",
			"sys/fs/cgroup/a/cpu.max":   "150000 100000\n",
			"sys/fs/cgroup/a/cpu.stat":  "usage_usec 2000000\nuser_usec 1\n",
			"sys/fs/cgroup/a/b/cpu.max": "max 100000\n",
		},
		"version 1, in a container": {
			"proc/self/cgroup":                    "3:cpu,cpuacct:/docker/1\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us":  "150000\n",
			"sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
			"sys/fs/cgroup/cpuacct/cpuacct.usage": "2000000000\n",
		},
	} {
		root, tree := t.TempDir(), fstest.MapFS{}
		for path, text := range files {
			tree[path] = &fstest.MapFile{Data: []byte(text)}
		}
		testkit.NoError(t, os.CopyFS(root, tree))
		if q := cgroup.Find(root).CPUQuota(); q.CPUs != 1.5 || q.Usage() != 2*time.Second {
			t.Errorf("%s: the quota is %v CPUs with a usage of %v, want 1.5 and 2s", name, q.CPUs, q.Usage())
		}
	}
}
