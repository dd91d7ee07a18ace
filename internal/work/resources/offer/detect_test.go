package offer

import (
	"strings"
	"testing"
	"testing/fstest"

	"farm/internal/work/resources"
)

const (
	unified = "30 20 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n"
	legacy  = "31 20 0:27 / /sys/fs/cgroup/cpuset rw - cgroup cgroup rw,cpuset\n" +
		"32 20 0:28 / /sys/fs/cgroup/cpu,cpuacct rw shared:9 - cgroup cgroup rw,cpu,cpuacct\n" +
		"33 20 0:29 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n" +
		"34 20 0:30 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n"
	groupsFile, mountsFile = "proc/self/cgroup", "proc/self/mountinfo"
)

func TestDetect(t *testing.T) {
	type files = map[string]string
	for name, c := range map[string]struct {
		files  files
		env    string
		usable int
		want   string
	}{
		"no limits": {want: "cpus=16 (machine), memory=64GiB (machine)"},
		"affinity":  {usable: 3, want: "cpus=3 (affinity), memory=64GiB (machine)"},
		"no files":  {files: files{"proc/meminfo": "", "proc/stat": ""}, want: "cpus=16 (machine), memory=0B (unknown)"},
		"version 2 with limits of parents": {files: files{groupsFile: "0::/a/b/c\n", mountsFile: unified,
			"sys/fs/cgroup/a/b/c/cpu.max": "max 100000\n", "sys/fs/cgroup/a/b/cpu.max": "800000 100000\n", "sys/fs/cgroup/a/cpu.max": "125000 50000\n",
			"sys/fs/cgroup/a/b/c/memory.max": "max\n", "sys/fs/cgroup/a/b/memory.max": "4294967296\n", "sys/fs/cgroup/a/memory.max": "8589934592\n",
			"sys/fs/cgroup/other/memory.max": "1048576\n"}, want: "cpus=2 (cgroup), memory=4GiB (cgroup)"},
		"a container with a part of a CPU": {files: files{groupsFile: "0::/\n", mountsFile: unified,
			"sys/fs/cgroup/cpu.max": "10000 100000\n", "sys/fs/cgroup/memory.high": "1073741824\n"}, want: "cpus=1 (cgroup), memory=1GiB (cgroup)"},
		"limits above the machine": {files: files{groupsFile: "0::/\n", mountsFile: unified,
			"sys/fs/cgroup/cpu.max": "9900000 100000\n", "sys/fs/cgroup/memory.max": "99999999999999\n"}, want: "cpus=16 (machine), memory=64GiB (machine)"},
		"version 1": {files: files{groupsFile: "5:cpuset:/x\n4:cpu,cpuacct:/job/step\n3:memory:/job/step\n0::/\n", mountsFile: legacy,
			"sys/fs/cgroup/cpu,cpuacct/job/step/cpu.cfs_quota_us": "-1\n", "sys/fs/cgroup/cpu,cpuacct/job/step/cpu.cfs_period_us": "100000\n",
			"sys/fs/cgroup/cpu,cpuacct/job/cpu.cfs_quota_us": "400000\n", "sys/fs/cgroup/cpu,cpuacct/job/cpu.cfs_period_us": "100000\n",
			"sys/fs/cgroup/memory/job/step/memory.limit_in_bytes": "9223372036854771712\n", "sys/fs/cgroup/memory/job/memory.limit_in_bytes": "2147483648\n"},
			want: "cpus=4 (cgroup), memory=2GiB (cgroup)"},
		"a mount of the own group": {files: files{groupsFile: "3:memory:/docker/a b/job\n",
			mountsFile: `33 20 0:29 /docker/a\040b /my\040groups rw - cgroup cgroup rw,memory`, "my groups/job/memory.limit_in_bytes": "3221225472\n"},
			want: "cpus=16 (machine), memory=3GiB (cgroup)"},
		"a mount of another group": {files: files{groupsFile: "0::/ab\n", mountsFile: "33 20 0:29 /a /g rw - cgroup2 cgroup2 rw", "g/memory.max": "1048576\n"},
			want: "cpus=16 (machine), memory=64GiB (machine)"},
		"a hidden parent": {files: files{groupsFile: "3:memory:/\n", mountsFile: legacy,
			"sys/fs/cgroup/memory/memory.stat": "cache 1\nhierarchical_memory_limit 5368709120\n"}, want: "cpus=16 (machine), memory=5GiB (cgroup)"},
		"ulimit": {files: files{"proc/self/limits": "Max data size   6442450944   unlimited   bytes\nMax address space   unlimited   unlimited   bytes\n"},
			want: "cpus=16 (machine), memory=6GiB (ulimit -d)"},
		"sbatch --mem":         {env: "CPUS_ON_NODE=8 MEM_PER_NODE=20480", want: "cpus=8 (SLURM_CPUS_ON_NODE), memory=20GiB (SLURM_MEM_PER_NODE)"},
		"sbatch --mem-per-cpu": {env: "CPUS_ON_NODE=8 CPUS_PER_TASK=4 MEM_PER_CPU=2048", want: "cpus=4 (SLURM_CPUS_PER_TASK), memory=8GiB (SLURM_MEM_PER_CPU)"},
		"sbatch --mem 0":       {env: "CPUS_ON_NODE=16 MEM_PER_NODE=0", want: "cpus=16 (machine), memory=64GiB (machine)"},
		"srun with several workers on a machine": {env: "CPUS_ON_NODE=12 MEM_PER_NODE=12288 STEP_TASKS_PER_NODE=2(x2),3,1 NODEID=2",
			want: "cpus=4 (SLURM_CPUS_ON_NODE), memory=4GiB (SLURM_MEM_PER_NODE)"},
		"invalid variables": {env: "CPUS_ON_NODE=-1 CPUS_PER_TASK=x MEM_PER_NODE=9223372036854775807 MEM_PER_CPU=9223372036854775807 STEP_TASKS_PER_NODE=0(x",
			want: "cpus=16 (machine), memory=64GiB (machine)"},
	} {
		root := fstest.MapFS{"proc/meminfo": {Data: []byte("MemTotal:       67108864 kB\nMemFree: 5 kB\n")},
			"proc/stat": {Data: []byte("cpu  1 2\n" + strings.Repeat("cpu0 1 2\n", 16) + "intr 1\n")}}
		for path, content := range c.files {
			root[path] = &fstest.MapFile{Data: []byte(content)}
		}
		env := map[string]string{}
		for entry := range strings.FieldsSeq(c.env) {
			variable, value, _ := strings.Cut(entry, "=")
			env["SLURM_"+variable] = value
		}
		if c.usable == 0 {
			c.usable = 16
		}
		if got := detect(root, func(name string) string { return env[name] }, c.usable).String(); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestComplete(t *testing.T) {
	for _, c := range []struct {
		machine          Machine
		stated           Offer
		slots, wantSlots int
		want             string
	}{
		{Machine{CPUs: 16, Memory: 64 * resources.GiB}, Offer{}, 0, 16, "cpus=16 memory=58GiB"},
		{Machine{CPUs: 4, Memory: 4 * resources.GiB}, Offer{}, 0, 4, "cpus=4 memory=3328MiB"},
		{Machine{CPUs: 4, Memory: 4 * resources.GiB}, Offer{CPUs: 2}, 0, 2, "cpus=2 memory=3456MiB"},
		{Machine{CPUs: 4, Memory: 256 * resources.MiB}, Offer{}, 9, 9, "cpus=4 memory=128MiB"},
		{Machine{CPUs: 9000, Memory: 1 << 60}, Offer{}, 0, 4096, "cpus=4096 memory=64TiB"},
		{Machine{CPUs: 4}, Offer{}, 0, 4, "cpus=4 memory=0B"},
		{Machine{CPUs: 4, Memory: resources.GiB}, Offer{CPUs: 8, Memory: 5e9}, 0, 8, "cpus=8 memory=5GB"},
	} {
		if got, slots := c.machine.Complete(c.stated, c.slots, WorkerReserve); got.String() != c.want || slots != c.wantSlots || got.Check() != nil {
			t.Errorf("%v: %v with %d slots, want %s with %d", c.machine, got, slots, c.want, c.wantSlots)
		}
	}
}
