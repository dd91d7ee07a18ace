package command

import (
	"slices"
	"strings"
	"testing"
)

func TestShowGPUs(t *testing.T) {
	for devices, want := range map[string]string{
		"":         "CUDA_VISIBLE_DEVICES= ROCR_VISIBLE_DEVICES= HIP_VISIBLE_DEVICES=",
		"1":        "CUDA_VISIBLE_DEVICES=1 ROCR_VISIBLE_DEVICES=1 HIP_VISIBLE_DEVICES=0",
		"7 GPU-5c": "CUDA_VISIBLE_DEVICES=7,GPU-5c ROCR_VISIBLE_DEVICES=7,GPU-5c HIP_VISIBLE_DEVICES=0,1",
	} {
		if got := strings.Join(showGPUs(strings.Fields(devices)), " "); got != want {
			t.Errorf("%q: %s, want %s", devices, got, want)
		}
	}
}

func TestCommandsStayInsideTheAllocation(t *testing.T) {
	t.Setenv("CUDA_VISIBLE_DEVICES", "4,5")
	t.Setenv("ROCR_VISIBLE_DEVICES", "")
	t.Setenv("CUDA_DEVICE_ORDER", "PCI_BUS_ID")
	for _, hasGPUs := range []bool{false, true} {
		env := commonVariables(Config{HasGPUs: hasGPUs})
		for v, want := range map[string]bool{"CUDA_VISIBLE_DEVICES=4,5": !hasGPUs, "ROCR_VISIBLE_DEVICES=": !hasGPUs, "CUDA_DEVICE_ORDER=PCI_BUS_ID": true} {
			if got := slices.Contains(env, v); got != want {
				t.Errorf("the worker offers GPUs: %v; commands inherit %s: %v", hasGPUs, v, got)
			}
		}
	}
}
