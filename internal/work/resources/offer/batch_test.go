package offer

import (
	"fmt"
	"testing"
	"testing/fstest"
)

func TestAllocationsOfBatchSystems(t *testing.T) {
	type env = map[string]string
	root := fstest.MapFS{
		"proc/sys/kernel/hostname": {Data: []byte("n2.example.org\n")},
		"spool/hosts":              {Data: []byte("n1.example.org 8 all.q@n1 UNDEFINED\nn2 2 all.q@n2 UNDEFINED\n\nn2.example.org 3 long.q@n2 0,1\n")},
	}
	for _, c := range []struct {
		env  env
		want string
	}{
		{env{"PBS_JOBID": "7.head", "NCPUS": "4"}, "4 NCPUS"},
		{env{"PBS_JOBID": "7.head", "PBS_NUM_PPN": "6", "PBS_NP": "12"}, "6 PBS_NUM_PPN"},
		{env{"NCPUS": "4"}, "16 machine"},
		{env{"LSB_DJOB_NUMPROC": "3"}, "3 LSB_DJOB_NUMPROC"},
		{env{"LSB_DJOB_NUMPROC": "12", "LSB_MCPU_HOSTS": "n1 8 n2 3 n22 1 "}, "3 LSB_MCPU_HOSTS"},
		{env{"LSB_DJOB_NUMPROC": "8", "LSB_MCPU_HOSTS": "alias 8"}, "8 LSB_DJOB_NUMPROC"},
		{env{"NSLOTS": "2"}, "2 NSLOTS"},
		{env{"NSLOTS": "13", "PE_HOSTFILE": "/spool/hosts"}, "5 PE_HOSTFILE"},
		{env{"NSLOTS": "13", "PE_HOSTFILE": "/missing"}, "13 NSLOTS"},
		{env{"NSLOTS": "64"}, "16 machine"},
		{env{"PBS_JOBID": "7", "NCPUS": "0", "NSLOTS": "x", "LSB_DJOB_NUMPROC": "-1", "LSB_MCPU_HOSTS": "n2"}, "16 machine"},
	} {
		m := detect(root, func(name string) string { return c.env[name] }, 16)
		if got := fmt.Sprint(m.CPUs, " ", m.CPUSource); got != c.want {
			t.Errorf("%v: %s, want %s", c.env, got, c.want)
		}
	}
}
