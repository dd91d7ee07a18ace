package vm

import (
	"go/types"
	"reflect"
	"slices"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// chanType contains what the operations on channels need to know about a channel type.
type chanType struct {
	runtimeType rtype.Type // bidirectional channel type
	elem        *vmType
	fromTimer   bool // whether a timer may send to the channel
}

func (f *funcCompiler) chanType(t types.Type) *chanType {
	c := t.Underlying().(*types.Chan)
	both := f.typeOf(types.NewChan(types.SendRecv, c.Elem()))
	return &chanType{both.runtimeType, f.typeOf(c.Elem()), types.TypeString(c.Elem(), nil) == "time.Time"}
}

// valueAt returns the channel in the pointer register that is off bytes after pregs.
func (c *chanType) valueAt(pregs rtype.Pointer, off int32) reflect.Value {
	return rtype.Value(c.runtimeType, rtype.Add(pregs, int(off)))
}

func (f *funcCompiler) compileMakeChan(x *ssa.MakeChan) {
	ct := f.chanType(x.Type())
	dst, n := f.resultOf(x).ptr*8, f.operand(x.Size).num*8
	size := uint64(max(sizes.Sizeof(ct.elem.goType), 1))
	rt := rtype.Reflect(ct.runtimeType)
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		k := *rtype.At[int64](nregs, n)
		if k < 0 || uint64(k) > uint64(t.machine.limits.Memory)/size {
			_ = make(chan int, minusOne) // raises the panic of the Go runtime for a bad size
		}
		*rtype.At[rtype.Pointer](pregs, dst) = reflect.MakeChan(rt, int(k)).UnsafePointer()
	})
}

func (f *funcCompiler) compileSend(x *ssa.Send) {
	ct := f.chanType(x.Chan.Type())
	c, v := f.operand(x.Chan).ptr*8, f.operand(x.X)
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		ch, val := ct.valueAt(pregs, c), valueFromRegs(ct.elem.reflectType, ct.elem.shape, pregs, nregs, v)
		if !ch.IsNil() && ch.TrySend(val) {
			return
		}
		t.waitForCase([]reflect.SelectCase{{Dir: reflect.SelectSend, Chan: ch, Send: val}}, false)
	})
}

// waitForCase blocks until one of the cases can proceed. It ends the thread if the run is stopped.
// The parameter timed reports whether a timer may send to one of the channels; such a wait is never
// a deadlock.
func (t *thread) waitForCase(cases []reflect.SelectCase, timed bool) (int, reflect.Value, bool) {
	// The waiter tells the deadlock detector of the wait. Its alarm is one more case, which fires
	// when the run is stopped or the detector has a question.
	w := waiter{thread: t}
	defer w.end()
	if !timed {
		w.begin()
	}
	for {
		i, v, ok := reflect.Select(append(cases, reflect.SelectCase{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(w.alarm())}))
		if i < len(cases) {
			return i, v, ok
		}
		w.answerAlarm()
	}
}

func (f *funcCompiler) compileReceive(dst regs, x *ssa.UnOp) {
	ct := f.chanType(x.X.Type())
	c := f.operand(x.X).ptr * 8
	okAt := int32(-1) // byte offset of the register for ok in "v, ok := <-c", or -1
	if x.CommaOk {
		okAt = (dst.num + ct.elem.size.num) * 8
	}
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		ch := ct.valueAt(pregs, c)
		v, ok := reflect.Value{}, false
		if !ch.IsNil() {
			v, ok = ch.TryRecv()
		}
		if !v.IsValid() { // the receive would block
			_, v, ok = t.waitForCase([]reflect.SelectCase{{Dir: reflect.SelectRecv, Chan: ch}}, ct.fromTimer)
		}
		valueToRegs(ct.elem.shape, v, rtype.Add(pregs, int(dst.ptr)*8), rtype.Add(nregs, int(dst.num)*8))
		if okAt >= 0 {
			setBool(nregs, okAt, ok)
		}
	})
}

func (f *funcCompiler) compileClose(x ssa.Value) {
	ct := f.chanType(x.Type())
	c := f.operand(x).ptr * 8
	f.emitGoFunc(func(_ *thread, pregs, _ rtype.Pointer) { ct.valueAt(pregs, c).Close() })
}

// selectCase is one case of a select statement.
type selectCase struct {
	*chanType
	send       bool
	chanOffset int32
	valueRegs  regs // registers of the sent value, or registers for the received value
	index      int
}

func (f *funcCompiler) compileSelect(x *ssa.Select) {
	dst := f.resultOf(x) // registers: index of the chosen case, whether a value was received, received values
	at := dst.plus(regs{0, 2})
	var list []selectCase
	for i, s := range x.States {
		sc := selectCase{chanType: f.chanType(s.Chan.Type()), chanOffset: f.operand(s.Chan).ptr * 8, send: s.Dir == types.SendOnly, index: i}
		if sc.send {
			sc.valueRegs = f.operand(s.Send)
		} else {
			sc.valueRegs = at
			at = at.plus(sc.elem.size)
		}
		list = append(list, sc)
	}
	blocking := x.Blocking
	timed := slices.ContainsFunc(list, func(s selectCase) bool { return s.fromTimer && !s.send })
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		cases := make([]reflect.SelectCase, len(list), len(list)+1)
		for i, sc := range list {
			cases[i] = reflect.SelectCase{Dir: reflect.SelectRecv, Chan: sc.valueAt(pregs, sc.chanOffset)}
			if sc.send {
				cases[i].Dir, cases[i].Send = reflect.SelectSend, valueFromRegs(sc.elem.reflectType, sc.elem.shape, pregs, nregs, sc.valueRegs)
			}
		}
		var i int
		var v reflect.Value
		var ok bool
		if blocking {
			i, v, ok = t.waitForCase(cases, timed)
		} else {
			i, v, ok = reflect.Select(append(cases, reflect.SelectCase{Dir: reflect.SelectDefault}))
			if i == len(list) {
				i = -1 // package ssa's index for the default case
			}
		}
		*rtype.At[int64](nregs, dst.num*8) = int64(i)
		setBool(nregs, dst.num*8+8, ok)
		for j, sc := range list {
			if sc.send {
				continue
			}
			d, e := rtype.Add(pregs, int(sc.valueRegs.ptr)*8), rtype.Add(nregs, int(sc.valueRegs.num)*8)
			if j == i && v.IsValid() {
				valueToRegs(sc.elem.shape, v, d, e)
			} else {
				sc.elem.zero(d, e)
			}
		}
	})
}
