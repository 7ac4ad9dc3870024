package wasm

import (
	"errors"
	"slices"
)

// SplitImage removes the data section from a module and returns it as the initial memory image of a process. Go's
// linker emits about 100,000 data segments, and wazero evaluates their offsets on every instantiation, which costs a
// fifth of a run. An image needs only a single copy. A module with a different layout is returned unchanged, with a nil
// image.
//
// See the WebAssembly core specification 2.0, sections 5.5.14 (data) and 5.5.8 (memories).
func SplitImage(module []byte) (rest, image []byte) {
	image, from, to, err := readImage(module)
	if err != nil {
		return module, nil
	}
	return slices.Concat(module[:from], module[to:]), image
}

// maxImageBytes is an upper bound on the initial memory size of a guest.
const maxImageBytes = 64 << 20

// readImage returns the memory image and the byte range of the module's data section.
func readImage(module []byte) (image []byte, from, to int, err error) {
	r := reader{rest: module}
	r.take(moduleHeaderBytes)
	minSize := uint64(0)
	for len(r.rest) > 0 && r.err == nil {
		at := len(module) - len(r.rest)
		id := r.byte()
		section := reader{rest: r.take(r.uint())}
		switch id {
		case sectionMemory:
			minSize = section.memoryBytes()
		case sectionDataCount:
			return nil, 0, 0, errUnexpectedForm
		case sectionData:
			image = section.data(minSize)
			from = at
			to = len(module) - len(r.rest)
		}
		r.err = errors.Join(r.err, section.err)
	}
	if r.err == nil && image == nil {
		r.err = errUnexpectedForm
	}
	return image, from, to, r.err
}

// memoryBytes reads the memory section and returns the minimum size of the single memory.
func (r *reader) memoryBytes() uint64 {
	if count, flags := r.uint(), r.byte(); count != 1 || flags > 1 {
		r.err = errUnexpectedForm
	}
	return r.uint() << 16
}

// data decodes the data section into a memory image. It fails if a segment extends beyond minSize, the initial memory
// size, or if minSize exceeds maxImageBytes.
func (r *reader) data(minSize uint64) []byte {
	if minSize > maxImageBytes {
		r.err = errUnexpectedForm
		return nil
	}
	image := make([]byte, 0, len(r.rest)) // the section size approximates the image size
	for count := r.uint(); count > 0 && r.err == nil; count-- {
		kind := r.byte()
		op := r.byte()
		at := r.int()
		end := r.byte()
		piece := r.take(r.uint())
		if kind != 0 || op != opI32Const || end != opEnd || at < 0 || uint64(at)+uint64(len(piece)) > minSize {
			r.err = errUnexpectedForm
			return nil
		}
		if missing := int(at) + len(piece) - len(image); missing > 0 {
			image = append(image, make([]byte, missing)...)
		}
		copy(image[at:], piece)
	}
	return image
}
