package command

import (
	"strconv"
	"strings"
)

// gpuResource is the counted resource whose units GPU libraries learn from gpuVariables.
const gpuResource = "gpu"

// gpuVariables limit a process to some GPUs.
var gpuVariables = []string{"CUDA_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES", "GPU_DEVICE_ORDINAL"}

// inheritedGPUVariables returns the names of the variables that keep commands inside the allocation of their worker.
// The numbers of NVIDIA's devices depend on CUDA_DEVICE_ORDER.
func inheritedGPUVariables(cfg Config) []string {
	inherited := []string{"CUDA_DEVICE_ORDER"}
	if cfg.HasGPUs { // each attempt gets its part from showGPUs
		return inherited
	}
	return append(inherited, gpuVariables...)
}

// showGPUs returns the variables that hide all other devices. An empty list hides all.
//
// ROCm numbers the devices of ROCR_VISIBLE_DEVICES from 0. Without HIP_VISIBLE_DEVICES, it would apply
// CUDA_VISIBLE_DEVICES to these new numbers.
func showGPUs(devices []string) []string {
	positions := make([]string, len(devices))
	for i := range positions {
		positions[i] = strconv.Itoa(i)
	}
	list := strings.Join(devices, ",")
	return []string{"CUDA_VISIBLE_DEVICES=" + list, "ROCR_VISIBLE_DEVICES=" + list, "HIP_VISIBLE_DEVICES=" + strings.Join(positions, ",")}
}
