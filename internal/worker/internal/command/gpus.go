package command

import (
	"os"
	"strconv"
	"strings"
)

// gpuResource is the counted resource whose units GPU libraries learn from gpuVariables.
const gpuResource = "gpu"

// gpuVariables limit a process to some GPUs.
var gpuVariables = []string{"CUDA_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES", "GPU_DEVICE_ORDINAL"}

// intelDevices does the same for Intel's GPUs. A command gets it only in its own allocation, if
// Slurm has set it.
const intelDevices = "ZE_AFFINITY_MASK"

// inheritedGPUVariables returns the names of the variables that keep commands inside the allocation
// of their worker. The numbers of NVIDIA's devices depend on CUDA_DEVICE_ORDER.
func inheritedGPUVariables(cfg Config) []string {
	inherited := []string{"CUDA_DEVICE_ORDER"}
	if len(cfg.GPUs) > 0 { // each attempt gets its part from visibilityVariables
		return inherited
	}
	return append(inherited, gpuVariables...)
}

// visibleGPUs returns the devices of the attempt. In the Slurm allocation of its own job, an
// attempt sees all devices, like a batch script, if it asks for none or has the whole allocation.
func (ex *execution) visibleGPUs() []string {
	devices := ex.attempt.Grant.Units[gpuResource]
	if ex.ownsAllocation() && (len(devices) == 0 || ex.cfg.Whole) {
		return ex.cfg.GPUs
	}
	return devices
}

// gpuEnvironment returns the variables for visibleGPUs.
func (ex *execution) gpuEnvironment() []string {
	devices := ex.visibleGPUs()
	env := ex.drivers.visibilityVariables(devices, ex.attempt.Work.Env)
	if ex.ownsAllocation() && os.Getenv(intelDevices) != "" {
		env = append(env, intelDevices+"="+strings.Join(devices, ","))
	}
	return env
}

// gpuDrivers tells which drivers a machine has.
type gpuDrivers struct{ amd, nvidia bool }

func findGPUDrivers() gpuDrivers {
	exists := func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}
	return gpuDrivers{amd: exists("/dev/kfd"), nvidia: exists("/dev/nvidiactl") || exists("/proc/driver/nvidia")}
}

// visibilityVariables returns the variables that hide all other devices. An empty list hides all.
// taskEnv has the variables that the task sets itself.
//
// For ROCm, CUDA_VISIBLE_DEVICES is another name of HIP_VISIBLE_DEVICES, and libraries stop if the
// two differ. ROCm applies both to the devices of ROCR_VISIBLE_DEVICES, which it has numbered from
// 0.
func (d gpuDrivers) visibilityVariables(devices, taskEnv []string) []string {
	list := strings.Join(devices, ",")
	visible := list
	var env []string
	// With both drivers, CUDA needs the numbers of the machine, so ROCm must not number the devices
	// anew.
	if !d.amd || !d.nvidia {
		env = append(env, "ROCR_VISIBLE_DEVICES="+list)
	}
	if d.amd && !d.nvidia { // ROCm has numbered the visible devices from 0
		positions := make([]string, len(devices))
		for i := range positions {
			positions[i] = strconv.Itoa(i)
		}
		visible = strings.Join(positions, ",")
	}
	env = append(env, "CUDA_VISIBLE_DEVICES="+visible)
	if hasVariable(taskEnv, "CUDA_VISIBLE_DEVICES") { // HIP_VISIBLE_DEVICES could contradict it
		return env
	}
	return append(env, "HIP_VISIBLE_DEVICES="+visible)
}
