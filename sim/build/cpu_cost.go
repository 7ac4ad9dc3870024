package build

import "holdfast/sim/patch"

// workEdits makes long computations consume virtual time. Otherwise a snapshot of any size would be written, read or
// encoded instantly, and no event could interleave with it. A goroutine is charged:
//
//   - for each byte that it reads from or writes to a file;
//   - for each B-tree item that it visits, such as a key or a watcher.
//
// Once workQuantum nanoseconds have accumulated, the goroutine sleeps while holding its locks. Other goroutines run in
// the meantime, and messages and faults can arrive.
//
// WorkEnv sets the costs in nanoseconds, in the form "byte/item". If it is unset, work takes no time.
var workEdits = []patch.Edit{
	{
		Module: patch.GOROOT, File: "runtime/proc.go",
		Old: "	readLateness(gogetenv(\"" + DelayEnv + "\"))\n",
		New: "	readLateness(gogetenv(\"" + DelayEnv + "\"))\n	paidWork.begin(gogetenv(\"" + WorkEnv + "\"))\n",
	},
	{
		Module: patch.GOROOT, File: "runtime/proc.go",
		Old: "// lateOneIn is the inverse probability that a wake-up is delayed, or 0 for never.\n",
		New: workSource + "// lateOneIn is the inverse probability that a wake-up is delayed, or 0 for never.\n",
	},
	{
		Module: patch.GOROOT, File: "os/file.go",
		Old: "	n, e := f.read(b)\n", New: "	n, e := f.read(b)\n	runtime.WorkedOnBytes(n)\n",
	},
	{
		Module: patch.GOROOT,
		File:   "os/file.go",
		Old:    "		m, e := f.pread(b, off)\n",
		New:    "		m, e := f.pread(b, off)\n		runtime.WorkedOnBytes(m)\n",
	},
	{
		Module: patch.GOROOT, File: "os/file.go",
		Old: "	n, e := f.write(b)\n", New: "	n, e := f.write(b)\n	runtime.WorkedOnBytes(n)\n",
	},
	{
		Module: patch.GOROOT,
		File:   "os/file.go",
		Old:    "		m, e := f.pwrite(b, off)\n",
		New:    "		m, e := f.pwrite(b, off)\n		runtime.WorkedOnBytes(m)\n",
	},
}

// WorkEnv is the environment variable that sets the cost of work in nanoseconds, in the form "byte/item".
const WorkEnv = "HOLDFAST_WORK"

// workSource is the code that working adds to the runtime.
const workSource = `// workQuantum is how much work is paid for at a time, in nanoseconds.
const workQuantum = 200_000

var paidWork workPrices

type workPrices struct {
	perByte, perItem int64 // prices in nanoseconds
	due              int64 // not yet paid
}

func (w *workPrices) begin(prices string) {
	before, after, found := stringslite.Cut(prices, "/")
	if !found {
		return
	}
	perByte, err1 := strconv.ParseInt(before, 10, 64)
	perItem, err2 := strconv.ParseInt(after, 10, 64)
	if err1 != nil || err2 != nil || perByte < 0 || perItem < 0 {
		throw("bad prices of work")
	}
	w.perByte, w.perItem = perByte, perItem
}

// WorkedOnBytes makes the running goroutine pay for n bytes of a file.
func WorkedOnBytes(n int) {
	if paidWork.perByte != 0 && n > 0 {
		paidWork.pay(int64(n) * paidWork.perByte)
	}
}

// WorkedOnItem makes the running goroutine pay for one item of a tree.
func WorkedOnItem() {
	if paidWork.perItem != 0 {
		paidWork.pay(paidWork.perItem)
	}
}

func (w *workPrices) pay(price int64) {
	if w.due += price; w.due < workQuantum {
		return
	}
	gp := getg()
	mp := gp.m
	if gp != mp.curg || mp.locks != 0 || mp.mallocing != 0 || mp.preemptoff != "" {
		return // not where a goroutine may sleep: the next one pays
	}
	due := w.due
	w.due = 0
	sleepLate(gp, due)
}

`
