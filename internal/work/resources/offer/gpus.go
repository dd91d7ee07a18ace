package offer

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file decides which GPUs a worker may offer. A batch system such as Slurm names the GPUs that
// it has allocated to a process in environment variables, and an offer must stay within them.

// gpuResource is the counted resource whose units are devices.
const gpuResource = "gpu"

// The variables that limit a process to some GPUs. CUDA reads only cudaDevices. ROCm first applies
// rocrDevices and numbers the remaining devices from 0. It then applies hipDevices to these
// numbers, or cudaDevices if that is not set.
const (
	cudaDevices = "CUDA_VISIBLE_DEVICES"
	rocrDevices = "ROCR_VISIBLE_DEVICES"
	hipDevices  = "HIP_VISIBLE_DEVICES"
)

// LookupEnv is the type of os.LookupEnv.
type LookupEnv func(name string) (value string, ok bool)

// deviceList is the value of one of the variables.
type deviceList struct {
	isSet   bool
	devices []string
}

// deviceName matches the number or UUID of a GPU.
var deviceName = regexp.MustCompile(`^(\d+|(GPU|MIG)-.+)$`)

// readDevices reads a variable. As in CUDA, the list ends before an entry that is no device, such
// as -1 or NoDevFiles.
func readDevices(env LookupEnv, variable string) deviceList {
	value, set := env(variable)
	list := deviceList{isSet: set}
	for entry := range strings.SplitSeq(value, ",") {
		entry = strings.TrimSpace(entry)
		if !deviceName.MatchString(entry) {
			break
		}
		list.devices = append(list.devices, entry)
	}
	return list
}

// containsAll reports whether the list has all the devices.
func (l deviceList) containsAll(devices []string) bool {
	return !slices.ContainsFunc(devices, func(d string) bool { return !slices.Contains(l.devices, d) })
}

// resolve treats the entries of inner as positions in l, and returns the devices there. It returns
// inner itself if l is not set or has the same entries. It reports false if l lacks one of the
// positions.
func (l deviceList) resolve(inner deviceList) (deviceList, bool) {
	if !l.isSet || slices.Equal(l.devices, inner.devices) { // batch systems give all variables the same value
		return inner, true
	}
	chosen := deviceList{isSet: true}
	for _, position := range inner.devices {
		i, err := strconv.Atoi(position)
		if err != nil || i >= len(l.devices) {
			return deviceList{}, false
		}
		chosen.devices = append(chosen.devices, l.devices[i])
	}
	return chosen, true
}

// allocatedGPUs returns the devices that this process may use, as the machine numbers them. The
// list is not set if no variable limits them. It reports false if the variables contradict each
// other.
func allocatedGPUs(env LookupEnv) (deviceList, bool) {
	cuda, rocr, hip := readDevices(env, cudaDevices), readDevices(env, rocrDevices), readDevices(env, hipDevices)
	switch {
	case hip.isSet:
		allocated, ok := rocr.resolve(hip)
		cudaAgrees := !cuda.isSet || slices.Equal(cuda.devices, hip.devices) || slices.Equal(cuda.devices, allocated.devices)
		return allocated, ok && cudaAgrees
	case !cuda.isSet:
		return rocr, true
	case rocr.containsAll(cuda.devices): // Slurm sets both for NVIDIA's devices too, and a user narrows only one
		return cuda, true
	}
	return rocr.resolve(cuda)
}

// describeGPUs returns the variables that are set, such as `CUDA_VISIBLE_DEVICES="4,5"`.
func describeGPUs(env LookupEnv) string {
	var set []string
	for _, variable := range []string{cudaDevices, rocrDevices, hipDevices} {
		if value, ok := env(variable); ok {
			set = append(set, fmt.Sprintf("%s=%q", variable, value))
		}
	}
	return strings.Join(set, " ")
}

// gpusOf returns the GPUs that the value of "gpu=" offers. fields are the parts of that value
// between commas. Only GPUs that the process may use are valid, and a count stands for the first of
// these.
func gpusOf(fields []string, env LookupEnv) ([]string, error) {
	allocated, consistent := allocatedGPUs(env)
	isCount := len(fields) == 1
	// A single field is no count if it names the only allocated device, as after
	// gpu=$CUDA_VISIBLE_DEVICES.
	if consistent && isCount && slices.Equal(fields, allocated.devices) {
		return fields, nil
	}
	units, err := unitsOf(gpuResource, fields)
	switch {
	case err != nil || len(units) == 0:
		return nil, err
	case !consistent:
		return nil, fmt.Errorf("the variables %s name different GPUs: unset those that are wrong", describeGPUs(env))
	case !allocated.isSet:
		return units, nil
	case isCount && len(units) > len(allocated.devices):
		return nil, fmt.Errorf("gpu=%d is more than the %d that this process may use with %s: offer fewer, or allocate more",
			len(units), len(allocated.devices), describeGPUs(env))
	case isCount:
		return allocated.devices[:len(units)], nil
	case !allocated.containsAll(units):
		return nil, fmt.Errorf("gpu=%s has a device that this process may not use with %s: give a count, or list only devices of the allocation",
			strings.Join(units, ","), describeGPUs(env))
	}
	return units, nil
}

// WithAllocatedGPUs returns the offer with the GPUs that the variables of a batch system name,
// unless it has GPUs already.
func (o Offer) WithAllocatedGPUs(env LookupEnv) Offer {
	allocated, consistent := allocatedGPUs(env)
	if !consistent || len(allocated.devices) == 0 {
		return o
	}
	units := map[string][]string{gpuResource: allocated.devices}
	maps.Copy(units, o.Units)
	o.Units = units
	return o
}
