package offer

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
)

// environment returns the variables in a text such as "CUDA=4,5 HIP=". Their names lack
// _VISIBLE_DEVICES.
func environment(text string) LookupEnv {
	return func(name string) (string, bool) {
		for entry := range strings.FieldsSeq(text) {
			if value, ok := strings.CutPrefix(entry, strings.TrimSuffix(name, "_VISIBLE_DEVICES")+"="); ok {
				return value, true
			}
		}
		return "", false
	}
}

func TestGPUsOfTheAllocation(t *testing.T) {
	for _, c := range []struct{ env, stated, want string }{
		{"CUDA=4,5", "gpu=2,fpga=3", "map[fpga:[0 1 2] gpu:[4 5]]"},
		{"CUDA=4,5", "gpu=1", "map[gpu:[4]]"},
		{"CUDA=4,5", "gpu=5,", "map[gpu:[5]]"},
		{"CUDA=4,5", "gpu=3", `more than the 2 that this process may use with CUDA_VISIBLE_DEVICES="4,5"`},
		{"CUDA=4,5", "gpu=0,4", "may not use"},
		{"CUDA=3", "gpu=3", "map[gpu:[3]]"},
		{"CUDA=0", "gpu=0", "map[gpu:[0]]"},
		{"CUDA=GPU-5c1e,MIG-77", "gpu=2", "map[gpu:[GPU-5c1e MIG-77]]"},
		{"CUDA=", "gpu=1", "more than the 0"},
		{"CUDA=", "gpu=,", "map[]"},
		{"CUDA=NoDevFiles", "gpu=1", "more than the 0"},
		{"CUDA=2,-1,3", "gpu=3", "more than the 1"},
		{"ROCR=4,5", "gpu=2", "map[gpu:[4 5]]"},
		{"HIP=4,5", "gpu=2", "map[gpu:[4 5]]"},
		{"CUDA=4,5 ROCR=4,5 HIP=4,5", "gpu=2", "map[gpu:[4 5]]"},
		{"CUDA=4,5 ROCR=4,5 HIP=0,1", "gpu=2", "map[gpu:[4 5]]"},
		{"CUDA=5 ROCR=4,5", "gpu=1", "map[gpu:[5]]"},
		{"CUDA=1 ROCR=4,5", "gpu=1", "map[gpu:[5]]"},
		{"CUDA=7 ROCR=4,5", "gpu=1", "name different GPUs"},
		{"CUDA=2 HIP=1", "gpu=1", "name different GPUs"},
		{"CUDA=2 HIP=1", "fpga=1", "map[fpga:[0]]"},
	} {
		units, err := ParseUnits([]string{c.stated}, environment(c.env))
		got := fmt.Sprint(units)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s with %s: %s, want %s", c.stated, c.env, got, c.want)
		}
	}
}

func TestCountStandsForTheDevicesThatROCmShows(t *testing.T) {
	for seed := range seeds.Range(100, 2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		outer := r.Perm(8)[:3+r.IntN(6)]
		var rocr, hip, shown []string
		for _, device := range outer {
			rocr = append(rocr, fmt.Sprint(device))
		}
		for _, i := range r.Perm(len(outer))[:2+r.IntN(len(outer)-2)] {
			hip = append(hip, fmt.Sprint(i))
			shown = append(shown, rocr[i])
		}
		env := "ROCR=" + strings.Join(rocr, ",") + " HIP=" + strings.Join(hip, ",")
		count := 1 + r.IntN(8)
		units, err := ParseUnits([]string{fmt.Sprint("gpu=", count)}, environment(env))
		if (err != nil) != (count > len(shown)) || err == nil && !slices.Equal(units["gpu"], shown[:count]) {
			t.Fatalf("gpu=%d with %s: %v, %v", count, env, units, err)
		}
	}
}

func TestOfferWithAllocatedGPUs(t *testing.T) {
	for _, c := range []struct {
		env    string
		stated map[string][]string
		want   string
	}{
		{"CUDA=4,5", map[string][]string{"fpga": {"0"}}, "map[fpga:[0] gpu:[4 5]]"},
		{"CUDA=4,5", map[string][]string{"gpu": {"4"}}, "map[gpu:[4]]"},
		{"CUDA=NoDevFiles", nil, "map[]"},
	} {
		if got := fmt.Sprint(Offer{Units: c.stated}.WithAllocatedGPUs(environment(c.env)).Units); got != c.want {
			t.Errorf("%s with %v: %s, want %s", c.env, c.stated, got, c.want)
		}
	}
}
