package main

import (
	"fmt"
	"slices"

	"holdfast/sim/patch"
)

const (
	wazero   = "github.com/tetratelabs/wazero"
	frontend = "internal/engine/wazevo/frontend/lower.go"
)

var edits = slices.Concat(guardPages, sharedTable)

// cacheKey returns an edit that makes the key of compiled code depend on the edits, so that a build never loads code that
// was generated with other edits, or with none.
func cacheKey() patch.Edit {
	const line = "	s.Write(magic)\n"
	return patch.Edit{
		Module: wazero, File: "internal/engine/wazevo/engine_cache.go",
		Old: line,
		New: line + fmt.Sprintf("	s.Write([]byte(%q))\n", fmt.Sprint(edits)),
	}
}

// insertAfter returns an edit that inserts code after the line that ends with anchor.
func insertAfter(file, anchor, code string) patch.Edit {
	return patch.Edit{Module: wazero, File: file, Old: anchor + "\n", New: anchor + code}
}

// guardPages omits the bounds checks of loads and stores. Without it, a run takes about twice the CPU time.
var guardPages = []patch.Edit{
	insertAfter(frontend, "memOpSetup(baseAddr ssa.Value, constOffset, operationSizeInBytes uint64) (address ssa.Value) {", `
	if b := c.ssaBuilder; runtime.GOOS == "linux" {
		base := c.getMemoryBaseValue(false)
		offset := b.AllocateInstruction().AsUExtend(baseAddr, 32, 64).Insert(b).Return()
		return b.AllocateInstruction().AsIadd(base, offset).Insert(b).Return()
	}
`),
}

// sharedTable turns the function table into an array of code addresses that all instances of a module share. wazero
// allocates a descriptor for every function of every instance, and follows and checks it on each indirect call. A Go
// module has one constant table that contains only its own functions, and checks for nil functions itself. Without
// this patch, a run takes about 20% more CPU time.
var sharedTable = []patch.Edit{
	insertAfter("internal/wasm/module.go", "type Module struct {", `
	sharedTable []Reference
`),
	insertAfter("internal/wasm/store.go", "applyElements(elems []ElementSegment) {", `
	if m.Source.sharedTable != nil {
		m.Tables[0].References = m.Source.sharedTable
		return
	}
	if len(m.Tables) > 0 {
		m.Source.sharedTable = m.Tables[0].References
	}
`),
	insertAfter("internal/engine/wazevo/module_engine.go", "executable := &p.executable[p.functionOffsets[localIndex]]", `
	return uintptr(unsafe.Pointer(executable))
`),
	insertAfter(frontend, "prepareCallIndirect(typeIndex, tableIndex uint32) (ssa.Value, *wasm.FunctionType, ssa.Values) {", `
	{
		b := c.ssaBuilder
		state := c.state()
		load := func(address ssa.Value, offset uint32) ssa.Value {
			return b.AllocateInstruction().AsLoad(address, offset, ssa.TypeI64).Insert(b).Return()
		}
		table := load(load(c.moduleCtxPtrValue, c.offset.TableOffset(0).U32()), tableInstanceBaseAddressOffset)
		index := b.AllocateInstruction().AsUExtend(state.pop(), 32, 64).Insert(b).Return()
		shift := b.AllocateInstruction().AsIconst64(3).Insert(b).Return()
		offset := b.AllocateInstruction().AsIshl(index, shift).Insert(b).Return()
		code := load(b.AllocateInstruction().AsIadd(table, offset).Insert(b).Return(), 0)
		typ := &c.m.TypeSection[typeIndex]
		rest := len(state.values) - len(typ.Params)
		args := c.allocateVarLengthValues(2+len(typ.Params), c.execCtxPtrValue, c.moduleCtxPtrValue)
		args = args.Append(b.VarLengthPool(), state.values[rest:]...)
		state.values = state.values[:rest]
		c.storeCallerModuleContext()
		return code, typ, args
	}
`),
}
