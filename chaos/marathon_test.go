package chaos

import "testing"

func TestStepsOfAMarathon(t *testing.T) {
	saved := []int{0, 1, 1, 0, 2}
	for _, c := range []struct {
		name  string
		steps []int
		right bool
	}{
		{"the unobserved step is from the first attempt", []int{1, 1, 1, 1, 2, 3}, true},
		{"it is from the second", []int{1, 1, 1, 2, 2, 3}, true},
		{"the checkpoint went back", []int{1, 1, 2, 2, 2, 3}, false},
		{"an old attempt replaced it", []int{1, 1, 1, 1, 1, 3}, false},
		{"an old attempt continued it", []int{1, 1, 1, 2, 2, 1, 3}, false},
		{"an old attempt reported", []int{1, 1, 1, 2, 2}, false},
		{"steps are missing", []int{1, 1, 1, 3}, false},
	} {
		if problem := stepsProblem(c.steps, saved, 3); (problem == "") != c.right {
			t.Errorf("%s: the problem is %q", c.name, problem)
		}
	}
}
