//go:build linux && (amd64 || arm64)

package confine

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// This file builds seccomp filters, which are programs of classic BPF. Such a program has one
// register, and can only jump forward. A filter begins with newFilter, gets rules from answer and
// answerIf, and ends with otherwise. Between two rules, the register has the number of the call.

// filter is a seccomp program. The first rule that matches a system call answers it.
type filter []syscall.SockFilter

// action is the answer of a filter.
type action uint32

const (
	allow action = unix.SECCOMP_RET_ALLOW
	ask   action = unix.SECCOMP_RET_USER_NOTIF // the Broker decides
)

func fail(errno unix.Errno) action { return unix.SECCOMP_RET_ERRNO | action(errno) }

// Offsets in struct seccomp_data, which describes a system call to the filter.
const (
	dataCall = 0
	dataArch = 4
	dataArgs = 16 // 64 bits each; on amd64 and arm64 the lower half comes first
)

// condition holds if 32 bits of an argument, combined with the mask, have one of the values.
type condition struct {
	offset, mask uint32
	values       []uint32
}

// arg begins a condition for the lower half of argument i, as in arg(0).masked(m).is(a, b).
func arg(i uint32) condition { return condition{offset: dataArgs + 8*i, mask: ^uint32(0)} }

func (c condition) upperHalf() condition { c.offset += 4; return c }

func (c condition) masked(mask uint32) condition { c.mask = mask; return c }

func (c condition) is(values ...uint32) condition { c.values = values; return c }

func load(offset uint32) syscall.SockFilter {
	return syscall.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
}

// ret returns the instruction that ends the filter with an answer.
func ret(a action) syscall.SockFilter {
	return syscall.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: uint32(a)}
}

// jumpIfEqual returns a jump that skips ifEqual instructions if the loaded value is k, and
// otherwise ifNot instructions.
func jumpIfEqual(k uint32, ifEqual, ifNot int) syscall.SockFilter {
	return syscall.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jt: uint8(ifEqual), Jf: uint8(ifNot), K: k}
}

// newFilter returns a filter that kills a process at a call of another architecture, where calls
// have other numbers.
func newFilter() filter {
	const x32 = 0x40000000 // marks the calls of a variant of amd64
	skipUnlessX32 := syscall.SockFilter{Code: unix.BPF_JMP | unix.BPF_JGE | unix.BPF_K, Jf: 1, K: x32}
	return filter{
		load(dataArch), jumpIfEqual(auditArch, 1, 0), ret(unix.SECCOMP_RET_KILL_PROCESS),
		load(dataCall), skipUnlessX32, ret(fail(unix.ENOSYS)),
	}
}

// answer adds a rule for each of the calls.
func (f *filter) answer(a action, calls ...uint32) {
	for _, call := range calls {
		*f = append(*f, jumpIfEqual(call, 0, 1), ret(a))
	}
}

// answerIf adds a rule for a call whose arguments meet all conditions.
func (f *filter) answerIf(a action, call uint32, conditions ...condition) {
	// The rule is built from its end, so that each test knows how far to jump if it fails. It then
	// lands on the last instruction, which loads the number of the call for the next rule.
	body := filter{ret(a)}
	for _, c := range conditions {
		test := filter{load(c.offset), {Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: c.mask}}
		for i, v := range c.values {
			if rest := len(c.values) - 1 - i; rest > 0 {
				test = append(test, jumpIfEqual(v, rest, 0)) // a match skips the remaining values
			} else {
				test = append(test, jumpIfEqual(v, 0, len(body))) // no match skips the body
			}
		}
		body = append(test, body...)
	}
	// Another call skips the body and the final load, because its number is still loaded.
	*f = append(*f, jumpIfEqual(call, 0, len(body)+1))
	*f = append(*f, body...)
	*f = append(*f, load(dataCall))
}

// otherwise completes the filter with the answer for all calls that match no rule.
func (f *filter) otherwise(a action) filter { return append(*f, ret(a)) }
