package resources

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestSizes(t *testing.T) {
	for _, c := range []struct {
		text  string
		bytes int64
		shown string
	}{
		{"0", 0, "0B"}, {"20GiB", 20 * GiB, "20GiB"}, {"20 gib", 20 * GiB, "20GiB"}, {"1.5GiB", 1536 * MiB, "1536MiB"},
		{"500MB", 5e8, "500MB"}, {"64TiB", MaxMemory, "64TiB"}, {"16001MiB", 16001 * MiB, "15.6GiB"}, {"2KiB", 2048, "2KiB"}, {"7B", 7, "7B"},
	} {
		if got, err := ParseSize(c.text); got != c.bytes || err != nil || FormatSize(got) != c.shown {
			t.Errorf("%q is %d bytes, shown as %s: %v", c.text, got, FormatSize(got), err)
		}
	}
	for _, text := range []string{"", "20", "20G", "-1GiB", "GiB", "1e3MiB", "1.2.3GiB", "65TiB", "NaNGiB", strings.Repeat("9", 400) + "B"} {
		if got, err := ParseSize(text); err == nil {
			t.Errorf("%q is accepted as %d", text, got)
		}
	}
}

func TestCounted(t *testing.T) {
	counted, err := ParseCounted([]string{"licence=1", "gpu=2"})
	if got := (Amounts{8, 20 * GiB, counted}).String(); err != nil || got != "8 CPUs, 20GiB, gpu=2, licence=1" {
		t.Errorf("got %q, %v", got, err)
	}
	for _, list := range []string{"gpu", "gpu=0", "gpu=-1", "gpu=0.5", "gpu=4097", "GPU=1", "_a=1", "a-b=1", "=1", "cpus=2", "gpu=1 gpu=2",
		"a=1 b=1 c=1 d=1 e=1 f=1 g=1 h=1 i=1"} {
		if _, err := ParseCounted(strings.Fields(list)); err == nil {
			t.Errorf("%q is accepted", list)
		}
	}
}

func TestAttemptsWithoutRequirementsFillAllSlots(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		offer, slots := Amounts{CPUs: random.Uint32N(9), Memory: random.Int64N(64 * GiB)}, 1+random.IntN(4096)
		var sum Sum
		for i := range slots {
			if !sum.Fits(offer, slots, Amounts{}) {
				t.Fatalf("%v with %d slots has room for only %d", offer, slots, i)
			}
			sum.Add(Amounts{})
		}
	}
}

func TestSum(t *testing.T) {
	offer := Amounts{4, 8 * GiB, map[string]uint32{"gpu": 2}}
	large := Amounts{CPUs: 3, Counted: map[string]uint32{"gpu": 2}}
	var sum Sum
	sum.Add(large)
	for _, c := range []struct {
		requirement Amounts
		fits        bool
	}{
		{Amounts{}, true}, {Amounts{CPUs: 2}, false}, {Amounts{Memory: 7 * GiB}, true}, {Amounts{Memory: 7*GiB + 1}, false},
		{Amounts{Counted: map[string]uint32{"gpu": 1}}, false},
	} {
		if sum.Fits(offer, 4, c.requirement) != c.fits {
			t.Errorf("%v: want %v", c.requirement, c.fits)
		}
	}
	sum.Add(Amounts{})
	if sum.Fits(offer, 4, Amounts{}) {
		t.Error("an attempt fits although no CPU is left")
	}
	sum.Remove(large)
	sum.Remove(Amounts{})
	if !sum.Asked().None() || !sum.Fits(offer, 4, offer) {
		t.Errorf("the empty sum has %v", sum.Asked())
	}
}
