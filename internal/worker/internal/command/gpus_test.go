package command

import (
	"slices"
	"strings"
	"testing"
)

func TestShowGPUs(t *testing.T) {
	nvidia, amd, both := gpuDrivers{nvidia: true}, gpuDrivers{amd: true}, gpuDrivers{amd: true, nvidia: true}
	for _, c := range []struct {
		drivers            gpuDrivers
		devices, own, want string
	}{
		{nvidia, "", "", "ROCR= CUDA= HIP="},
		{amd, "", "", "ROCR= CUDA= HIP="},
		{gpuDrivers{}, "1", "", "ROCR=1 CUDA=1 HIP=1"},
		{nvidia, "7 GPU-5c", "", "ROCR=7,GPU-5c CUDA=7,GPU-5c HIP=7,GPU-5c"},
		{amd, "7 GPU-5c", "", "ROCR=7,GPU-5c CUDA=0,1 HIP=0,1"},
		{both, "2 3", "", "CUDA=2,3 HIP=2,3"},
		{nvidia, "1", "CUDA_VISIBLE_DEVICES=", "ROCR=1 CUDA=1"},
	} {
		env := c.drivers.visibilityVariables(strings.Fields(c.devices), strings.Fields(c.own))
		if got := strings.ReplaceAll(strings.Join(env, " "), "_VISIBLE_DEVICES", ""); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestCommandsStayInsideTheAllocation(t *testing.T) {
	t.Setenv("CUDA_VISIBLE_DEVICES", "4,5")
	t.Setenv("ROCR_VISIBLE_DEVICES", "")
	t.Setenv("CUDA_DEVICE_ORDER", "PCI_BUS_ID")
	for _, hasGPUs := range []bool{false, true} {
		env := commonVariables(Config{GPUs: map[bool][]string{true: {"0"}}[hasGPUs]})
		for v, want := range map[string]bool{"CUDA_VISIBLE_DEVICES=4,5": !hasGPUs, "ROCR_VISIBLE_DEVICES=": !hasGPUs, "CUDA_DEVICE_ORDER=PCI_BUS_ID": true} {
			if got := slices.Contains(env, v); got != want {
				t.Errorf("the worker offers GPUs: %v; commands inherit %s: %v", hasGPUs, v, got)
			}
		}
	}
}
