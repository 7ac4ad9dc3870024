package process

import (
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
)

// ClockHook changes the wall clock of a running Go program. Linux has no per-process wall clock, and Go does not call
// libc, so libfaketime has no effect. Instead, the hook writes a wrapper for clock_gettime into the process and points
// the Go runtime to it.
type ClockHook struct {
	pointer int64 // the address of the runtime's pointer to clock_gettime
	padding int64 // the address of unused executable memory, after the ELF headers
}

// FindClockHook inspects the executable at path. It fails if the executable is not supported.
func FindClockHook(path string) (ClockHook, error) {
	f, err := elf.Open(path)
	if err != nil {
		return ClockHook{}, err
	}
	defer f.Close()
	symbols, err := f.Symbols()
	pointer := slices.IndexFunc(symbols, func(s elf.Symbol) bool { return s.Name == "runtime.vdsoClockgettimeSym" })
	text := slices.IndexFunc(f.Progs, func(p *elf.Prog) bool {
		return p.Type == elf.PT_LOAD && p.Off == 0 && p.Flags&elf.PF_X != 0
	})
	if err != nil || f.Machine != elf.EM_X86_64 || f.Type != elf.ET_EXEC || pointer < 0 || text < 0 {
		return ClockHook{}, errors.New(
			"changing the clock requires an amd64 executable with symbols, built with CGO_ENABLED=0")
	}
	return ClockHook{pointer: int64(symbols[pointer].Value), padding: int64(f.Progs[text].Vaddr) + 0x800}, nil
}

// Shift adds seconds to the wall clock of a process until undo is called. The monotonic clock is not affected.
func (h ClockHook) Shift(pid int, seconds int32) (undo func() error, err error) {
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	write := func(b []byte, at int64) error {
		_, err := memory.WriteAt(b, at)
		return err
	}
	original := make([]byte, 8)
	if _, err = memory.ReadAt(original, h.pointer); err == nil {
		err = write(slices.Concat(
			[]byte{0x57, 0x56, 0x50},     // push rdi; push rsi; push rax
			[]byte{0x48, 0xb8}, original, // mov rax, clock_gettime
			[]byte{0xff, 0xd0},             // call rax
			[]byte{0x59, 0x5e, 0x5f},       // pop rcx; pop rsi; pop rdi
			[]byte{0x85, 0xff, 0x75, 0x07}, // skip the next instruction unless edi is CLOCK_REALTIME
			binary.LittleEndian.AppendUint32([]byte{0x48, 0x81, 0x06}, uint32(seconds)), // add qword [rsi], seconds
			[]byte{0xc3}, // ret
		), h.padding)
	}
	if err == nil {
		err = write(binary.LittleEndian.AppendUint64(nil, uint64(h.padding)), h.pointer)
	}
	if err != nil {
		return nil, errors.Join(err, memory.Close())
	}
	return func() error { return errors.Join(write(original, h.pointer), memory.Close()) }, nil
}
