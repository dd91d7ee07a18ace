package command

import (
	"os"
	"slices"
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
	if len(cfg.GPUs) > 0 { // each attempt gets its part from showGPUs
		return inherited
	}
	return append(inherited, gpuVariables...)
}

// visibleGPUs returns the devices of the attempt. In the allocation of its job, an attempt that
// asks for none sees all, like a batch script.
func (x *execution) visibleGPUs() []string {
	devices := x.attempt.Grant.Units[gpuResource]
	if x.ownsAllocation() && (len(devices) == 0 || x.cfg.Whole) {
		return x.cfg.GPUs
	}
	return devices
}

// gpuEnvironment returns the variables for visibleGPUs.
func (x *execution) gpuEnvironment() []string {
	devices := x.visibleGPUs()
	env := x.drivers.showGPUs(devices, x.attempt.Work.Env)
	if x.ownsAllocation() && os.Getenv(intelDevices) != "" {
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

// showGPUs returns the variables that hide all other devices. An empty list hides all. The argument
// own has the variables that the task sets itself.
//
// For ROCm, CUDA_VISIBLE_DEVICES is another name of HIP_VISIBLE_DEVICES, and libraries stop if the
// two differ. ROCm applies both to the devices of ROCR_VISIBLE_DEVICES, which it has numbered from
// 0.
func (d gpuDrivers) showGPUs(devices, own []string) []string {
	list := strings.Join(devices, ",")
	visible := list
	var env []string
	// With both drivers, CUDA needs the numbers of the machine, so ROCm must not number the devices
	// anew.
	if !d.amd || !d.nvidia {
		env = append(env, "ROCR_VISIBLE_DEVICES="+list)
	}
	if d.amd && !d.nvidia {
		positions := make([]string, len(devices))
		for i := range positions {
			positions[i] = strconv.Itoa(i)
		}
		visible = strings.Join(positions, ",")
	}
	env = append(env, "CUDA_VISIBLE_DEVICES="+visible)
	if slices.ContainsFunc(own, func(v string) bool { return strings.HasPrefix(v, "CUDA_VISIBLE_DEVICES=") }) {
		return env
	}
	return append(env, "HIP_VISIBLE_DEVICES="+visible)
}
