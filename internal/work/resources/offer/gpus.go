package offer

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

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
	set     bool
	devices []string
}

// deviceName matches the number or UUID of a GPU.
var deviceName = regexp.MustCompile(`^(\d+|(GPU|MIG)-.+)$`)

// readDevices reads a variable. As in CUDA, the list ends before an entry that is no device, such
// as -1 or NoDevFiles.
func readDevices(env LookupEnv, variable string) deviceList {
	value, set := env(variable)
	list := deviceList{set: set}
	for entry := range strings.SplitSeq(value, ",") {
		entry = strings.TrimSpace(entry)
		if !deviceName.MatchString(entry) {
			break
		}
		list.devices = append(list.devices, entry)
	}
	return list
}

// has reports whether the list has all the devices.
func (l deviceList) has(devices []string) bool {
	return !slices.ContainsFunc(devices, func(d string) bool { return !slices.Contains(l.devices, d) })
}

// at treats the entries of inner as positions in l, and returns the devices there. It returns inner
// itself if l is not set or has the same entries. It reports false if l lacks one of the positions.
func (l deviceList) at(inner deviceList) (deviceList, bool) {
	if !l.set || slices.Equal(l.devices, inner.devices) { // batch systems give all variables the same value
		return inner, true
	}
	chosen := deviceList{set: true}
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
	case hip.set:
		own, ok := rocr.at(hip)
		return own, ok && (!cuda.set || slices.Equal(cuda.devices, hip.devices) || slices.Equal(cuda.devices, own.devices))
	case !cuda.set:
		return rocr, true
	case rocr.has(cuda.devices): // Slurm sets both for NVIDIA's devices too, and a user narrows only one
		return cuda, true
	}
	return rocr.at(cuda)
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
	own, consistent := allocatedGPUs(env)
	isCount := len(fields) == 1
	// A single field that names the only allocated device, as from gpu=$CUDA_VISIBLE_DEVICES.
	if consistent && isCount && slices.Equal(fields, own.devices) {
		return fields, nil
	}
	units, err := unitsOf(gpuResource, fields)
	switch {
	case err != nil || len(units) == 0:
		return nil, err
	case !consistent:
		return nil, fmt.Errorf("the variables %s name different GPUs: unset those that are wrong", describeGPUs(env))
	case !own.set:
		return units, nil
	case isCount && len(units) > len(own.devices):
		return nil, fmt.Errorf("gpu=%d is more than the %d that this process may use with %s: offer fewer, or allocate more",
			len(units), len(own.devices), describeGPUs(env))
	case isCount:
		return own.devices[:len(units)], nil
	case !own.has(units):
		return nil, fmt.Errorf("gpu=%s has a device that this process may not use with %s: give a count, or list only devices of the allocation",
			strings.Join(units, ","), describeGPUs(env))
	}
	return units, nil
}

// WithAllocatedGPUs returns the offer with the GPUs that the variables of a batch system name,
// unless it has GPUs already.
func (o Offer) WithAllocatedGPUs(env LookupEnv) Offer {
	own, consistent := allocatedGPUs(env)
	if !consistent || len(own.devices) == 0 {
		return o
	}
	units := map[string][]string{gpuResource: own.devices}
	maps.Copy(units, o.Units)
	o.Units = units
	return o
}
