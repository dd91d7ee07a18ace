package view

import (
	"fmt"
	"strings"
	"time"

	"farm/internal/work/resources"
	"farm/tasks"
)

// UsageJSON has the fields for what an attempt has used.
type UsageJSON struct {
	CPUSeconds float64 `json:"cpu_seconds,omitempty" about:"processor time of the attempt, after its end; none if it is not known"`
	PeakMemory int64   `json:"peak_memory,omitempty" about:"peak memory of the attempt in bytes, after its end; none if it is not known"`
}

// EarlierJSON is an attempt before the last one.
type EarlierJSON struct {
	Attempt int `json:"attempt" about:"number of the attempt"`
	UsageJSON
}

// SlowJSON is a large variable that an attempt has loaded or encoded as a whole.
type SlowJSON struct {
	Namespace string `json:"namespace" about:"namespace of the variable"`
	Variable  string `json:"variable" about:"name of the variable"`
	Bytes     int64  `json:"bytes" about:"its encoded size"`
	Cause     string `json:"cause" about:"a word for programs, such as arrived, moved, process or new; later releases can add causes"`
	Text      string `json:"text" about:"the same as a sentence for people"`
}

// ResourcesJSON has amounts of resources.
type ResourcesJSON struct {
	CPUs    int            `json:"cpus" about:"number of CPUs"`
	Memory  int64          `json:"memory" about:"bytes of memory"`
	Counted map[string]int `json:"resources,omitempty" about:"counted resources by name, such as gpu"`
}

func usageJSON(u tasks.Usage) UsageJSON {
	return UsageJSON{CPUSeconds: float64(u.CPU) / float64(time.Second), PeakMemory: u.PeakMemory}
}

// EarlierUsage returns the attempts before the last one whose usage is known. Info.Earlier also has
// the last attempt of a task that waits for a retry.
func EarlierUsage(info *tasks.Info) (list []tasks.EarlierAttempt) {
	for _, e := range info.Earlier {
		if e.Number < info.Attempt && e.Usage != (tasks.Usage{}) {
			list = append(list, e)
		}
	}
	return list
}

// UsageText describes processor time and peak memory. It leaves out a figure that is 0.
func UsageText(cpuSeconds float64, peak int64) string {
	var parts []string
	if cpuSeconds > 0 {
		parts = append(parts, processorTime(cpuSeconds)+" of processor time")
	}
	if peak > 0 {
		parts = append(parts, resources.FormatSize(peak)+" of memory at the peak")
	}
	return strings.Join(parts, ", ")
}

// processorTime formats seconds, which can exceed the range of time.Duration.
func processorTime(seconds float64) string {
	if hours := seconds / time.Hour.Seconds(); hours >= 100 {
		return fmt.Sprintf("%.0fh", hours)
	}
	d := time.Duration(seconds * float64(time.Second))
	switch {
	case d >= time.Minute:
		return d.Round(time.Second).String()
	case d >= 10*time.Millisecond:
		return d.Round(time.Millisecond).String()
	}
	return d.Round(time.Microsecond).String()
}
