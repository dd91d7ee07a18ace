package vm

import (
	"go/types"
	"reflect"
	"slices"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file compiles the operations on channels, which are ordinary Go channels. Each operation is
// a closure that emitGoFunc makes the program run, with the addresses of the frame's registers. The
// code around the closure runs once, at compile time, and finds the registers of the operands.

// chanType contains what the operations on channels need to know about a channel type.
type chanType struct {
	runtimeType rtype.Type // bidirectional channel type
	elem        *vmType
	fromTimer   bool // the elements are times, so a timer may send to the channel
}

func (f *funcCompiler) chanType(t types.Type) *chanType {
	channel := t.Underlying().(*types.Chan)
	bidirectional := f.typeOf(types.NewChan(types.SendRecv, channel.Elem()))
	return &chanType{
		runtimeType: bidirectional.runtimeType, elem: f.typeOf(channel.Elem()),
		fromTimer: types.TypeString(channel.Elem(), nil) == "time.Time",
	}
}

// valueAt returns the channel in the pointer register that is off bytes after ptrRegs.
func (c *chanType) valueAt(ptrRegs rtype.Pointer, off int32) reflect.Value {
	return rtype.Value(c.runtimeType, rtype.Add(ptrRegs, int(off)))
}

func (f *funcCompiler) compileMakeChan(makeChan *ssa.MakeChan) {
	ct := f.chanType(makeChan.Type())
	dst, capacityOffset := f.resultOf(makeChan).ptr*regSize, f.operand(makeChan.Size).num*regSize
	elemSize := uint64(max(sizes.Sizeof(ct.elem.goType), 1))
	rt := rtype.Reflect(ct.runtimeType)
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		capacity := *rtype.At[int64](numRegs, capacityOffset)
		if capacity < 0 || uint64(capacity) > uint64(t.machine.limits.Memory)/elemSize {
			_ = make(chan int, minusOne) // raises the panic of the Go runtime for a bad size
		}
		*rtype.At[rtype.Pointer](ptrRegs, dst) = reflect.MakeChan(rt, int(capacity)).UnsafePointer()
	})
}

func (f *funcCompiler) compileSend(send *ssa.Send) {
	ct := f.chanType(send.Chan.Type())
	chanOffset, valueRegs := f.operand(send.Chan).ptr*regSize, f.operand(send.X)
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		ch := ct.valueAt(ptrRegs, chanOffset)
		value := valueFromRegs(ct.elem.reflectType, ct.elem.shape, ptrRegs, numRegs, valueRegs)
		if !ch.IsNil() && ch.TrySend(value) {
			return
		}
		t.waitForCase([]reflect.SelectCase{{Dir: reflect.SelectSend, Chan: ch, Send: value}}, false /* mayTimerSend */)
	})
}

// waitForCase is like reflect.Select, but ends the thread if the run is stopped. A wait for a
// channel to which a timer may send never counts as a deadlock.
func (t *thread) waitForCase(cases []reflect.SelectCase, mayTimerSend bool) (chosen int, received reflect.Value, ok bool) {
	// The waiter tells the deadlock detector of the wait. Its alarm is one more case, which fires
	// when the run is stopped, or when the detector needs to know more about this goroutine.
	w := waiter{thread: t}
	defer w.end()
	if !mayTimerSend {
		w.begin()
	}
	for {
		alarm := reflect.SelectCase{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(w.alarm())}
		chosen, received, ok = reflect.Select(append(cases, alarm))
		if chosen < len(cases) {
			return chosen, received, ok
		}
		w.answerAlarm()
	}
}

func (f *funcCompiler) compileReceive(dst regs, receive *ssa.UnOp) {
	ct := f.chanType(receive.X.Type())
	chanOffset := f.operand(receive.X).ptr * regSize
	okOffset := int32(noOffset) // in "v, ok := <-c", the register of ok follows those of v
	if receive.CommaOk {
		okOffset = (dst.num + ct.elem.size.num) * regSize
	}
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		ch := ct.valueAt(ptrRegs, chanOffset)
		received, ok := reflect.Value{}, false
		if !ch.IsNil() {
			received, ok = ch.TryRecv()
		}
		if !received.IsValid() { // the receive would block
			_, received, ok = t.waitForCase([]reflect.SelectCase{{Dir: reflect.SelectRecv, Chan: ch}}, ct.fromTimer)
		}
		valueToRegs(ct.elem.shape, received, dst.ptrAddr(ptrRegs), dst.numAddr(numRegs))
		if okOffset != noOffset {
			setBool(numRegs, okOffset, ok)
		}
	})
}

func (f *funcCompiler) compileClose(channel ssa.Value) {
	ct := f.chanType(channel.Type())
	chanOffset := f.operand(channel).ptr * regSize
	f.emitGoFunc(func(_ *thread, ptrRegs, _ rtype.Pointer) { ct.valueAt(ptrRegs, chanOffset).Close() })
}

// selectCase is one case of a select statement.
type selectCase struct {
	*chanType
	send       bool
	chanOffset int32
	valueRegs  regs // registers of the sent value, or registers for the received value
}

// defaultCaseIndex is the index that package ssa expects for the default case of a select.
const defaultCaseIndex = -1

// compileSelect emits a select statement. Its result is a tuple: the index of the chosen case,
// whether a value was received, and one value for each case that receives.
func (f *funcCompiler) compileSelect(sel *ssa.Select) {
	dst := f.resultOf(sel)
	nextValue := dst.plus(regs{num: 2}) // after the index and the bool
	var cases []selectCase
	for _, state := range sel.States {
		c := selectCase{
			chanType: f.chanType(state.Chan.Type()), chanOffset: f.operand(state.Chan).ptr * regSize,
			send: state.Dir == types.SendOnly,
		}
		if c.send {
			c.valueRegs = f.operand(state.Send)
		} else {
			c.valueRegs = nextValue
			nextValue = nextValue.plus(c.elem.size)
		}
		cases = append(cases, c)
	}
	blocking := sel.Blocking
	mayTimerSend := slices.ContainsFunc(cases, func(c selectCase) bool { return c.fromTimer && !c.send })
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		reflectCases := make([]reflect.SelectCase, len(cases), len(cases)+1) // room for the alarm or the default
		for i, c := range cases {
			reflectCases[i] = reflect.SelectCase{Dir: reflect.SelectRecv, Chan: c.valueAt(ptrRegs, c.chanOffset)}
			if c.send {
				reflectCases[i].Dir = reflect.SelectSend
				reflectCases[i].Send = valueFromRegs(c.elem.reflectType, c.elem.shape, ptrRegs, numRegs, c.valueRegs)
			}
		}
		var chosen int
		var received reflect.Value
		var ok bool
		if blocking {
			chosen, received, ok = t.waitForCase(reflectCases, mayTimerSend)
		} else {
			chosen, received, ok = reflect.Select(append(reflectCases, reflect.SelectCase{Dir: reflect.SelectDefault}))
			if chosen == len(cases) {
				chosen = defaultCaseIndex
			}
		}
		setInt(numRegs, dst, chosen)
		setBool(numRegs, (dst.num+1)*regSize, ok)
		for i, c := range cases {
			if c.send {
				continue
			}
			valuePtrs, valueNums := c.valueRegs.ptrAddr(ptrRegs), c.valueRegs.numAddr(numRegs)
			if i == chosen && received.IsValid() {
				valueToRegs(c.elem.shape, received, valuePtrs, valueNums)
			} else {
				c.elem.zero(valuePtrs, valueNums)
			}
		}
	})
}
