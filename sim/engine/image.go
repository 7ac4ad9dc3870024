package engine

import (
	"errors"
	"slices"
)

// splitImage removes the data from a module and returns it as the initial memory image of a
// process. Go's linker writes a hundred thousand pieces of data. wazero computes their places one
// by one each time a module is instantiated, which takes a fifth of the time of a run. Copying the
// image is one step. A module whose data has another layout than Go's is returned whole, without an
// image.
//
// See the WebAssembly core specification 2.0, sections 5.5.14 (data) and 5.5.8 (memories).
func splitImage(module []byte) (rest, image []byte) {
	image, from, to, err := readImage(module)
	if err != nil {
		return module, nil
	}
	return slices.Concat(module[:from], module[to:]), image
}

// maxImageBytes is more than the memory with which a guest starts.
const maxImageBytes = 64 << 20

// readImage returns the image, and the range of its section in the module.
func readImage(module []byte) (image []byte, from, to int, err error) {
	r := wasmReader{rest: module}
	r.take(moduleHeaderBytes)
	least := uint64(0)
	for len(r.rest) > 0 && r.err == nil {
		at := len(module) - len(r.rest)
		id := r.byte()
		section := wasmReader{rest: r.take(r.uint())}
		switch id {
		case sectionMemory:
			least = section.memoryBytes()
		case sectionDataCount:
			return nil, 0, 0, errOtherForm
		case sectionData:
			image, from, to = section.data(least), at, len(module)-len(r.rest)
		}
		r.err = errors.Join(r.err, section.err)
	}
	if r.err == nil && image == nil {
		r.err = errOtherForm
	}
	return image, from, to, r.err
}

// memoryBytes reads the memory section and returns the minimum size of the single memory.
func (r *wasmReader) memoryBytes() uint64 {
	if count, flags := r.uint(), r.byte(); count != 1 || flags > 1 {
		r.err = errOtherForm
	}
	return r.uint() << 16
}

// data reads the data section. Parameter least is the minimum size of the memory; data beyond it is
// an error of the module. A memory that starts larger than maxImageBytes gets no image.
func (r *wasmReader) data(least uint64) []byte {
	if least > maxImageBytes {
		r.err = errOtherForm
		return nil
	}
	image := make([]byte, 0, len(r.rest)) // about the size of the image
	for count := r.uint(); count > 0 && r.err == nil; count-- {
		kind, op := r.byte(), r.byte()
		at, end := r.int(), r.byte()
		piece := r.take(r.uint())
		if kind != 0 || op != opI32Const || end != opEnd || at < 0 || uint64(at)+uint64(len(piece)) > least {
			r.err = errOtherForm
			return nil
		}
		if missing := int(at) + len(piece) - len(image); missing > 0 {
			image = append(image, make([]byte, missing)...)
		}
		copy(image[at:], piece)
	}
	return image
}
