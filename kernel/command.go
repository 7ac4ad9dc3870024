package kernel

import (
	"fmt"
	"slices"

	"holdfast/kernel/internal/wire"
	"holdfast/kernel/tree"
)

// Command is one request to the state machine. The interface is sealed: it is implemented by a pointer to one struct
// per operation, such as [*AddMember]. The operations on v2 keys share [*KeyCommand], because they take the same
// options.
type Command interface {
	opcode() opcode
	// fields passes every field to c in wire order and checks its constraints. It is used for both encoding and
	// decoding.
	fields(c *codec)
	// apply executes a valid command. The caller sets the index of the result's error.
	apply(s *State) Result
}

// Result is the outcome of a command: an event, an error, or neither if it succeeded without changing the store index.
type Result struct {
	Event *tree.Event
	Err   *Error
	// V3 is the result of a [V3Command].
	V3 *V3Result
}

// opcode identifies an operation on the wire. The high byte is its family, and the low byte its number in that family.
// A new API gets a new family. Never renumber or reuse an opcode; see [BuildFeatureLevel] before adding one.
type opcode uint16

const familyMask opcode = 0xff00

const (
	familyKeys opcode = 0x0100 // the low byte is an Op, except in opExpire
	opExpire   opcode = 0x0108

	opAddMember         opcode = 0x0201
	opPublishMember     opcode = 0x0202
	opUpdateMember      opcode = 0x0203
	opRemoveMember      opcode = 0x0204
	opSetLabel          opcode = 0x0205
	opSetClusterVersion opcode = 0x0206
	opPublishSettings   opcode = 0x0207
	opSetQuota          opcode = 0x0208
	opRaiseFeatureLevel opcode = 0x0209
	opAddLearner        opcode = 0x020a
	opPromoteMember     opcode = 0x020b
	opMoveMember        opcode = 0x020c

	opReplaceAccess opcode = 0x0301
	opSetSecret     opcode = 0x0302
	opDeleteSecret  opcode = 0x0303
	opPutLogin      opcode = 0x0304

	opStageChunk    opcode = 0x0401
	opCommitRestore opcode = 0x0402
	opAbortRestore  opcode = 0x0403
	opAdvanceJob    opcode = 0x0404

	opV3Write     opcode = 0x0501
	opCompact     opcode = 0x0502
	opGrantLease  opcode = 0x0503
	opRenewLeases opcode = 0x0504
	opRevokeLease opcode = 0x0505
	opRevert      opcode = 0x0506
)

// commandType describes an operation.
type commandType struct {
	// level is the feature level that introduced the operation. It is 0 for the first release's operations, because
	// some are proposed before a new cluster has reached level 1.
	level  int
	create func() Command
}

// commandTypes lists the operations. It omits KeyCommand, which is decoded separately.
var commandTypes = map[opcode]commandType{
	opExpire:            {create: func() Command { return new(Expire) }},
	opAddMember:         {create: func() Command { return new(AddMember) }},
	opAddLearner:        {create: func() Command { return &AddMember{Member: Member{Learner: true}} }},
	opPromoteMember:     {create: func() Command { return new(PromoteMember) }},
	opPublishMember:     {create: func() Command { return new(PublishMember) }},
	opUpdateMember:      {create: func() Command { return new(UpdateMember) }},
	opMoveMember:        {create: func() Command { return &UpdateMember{Self: true} }},
	opRemoveMember:      {create: func() Command { return new(RemoveMember) }},
	opSetLabel:          {create: func() Command { return new(SetLabel) }},
	opSetClusterVersion: {create: func() Command { return new(SetClusterVersion) }},
	opPublishSettings:   {create: func() Command { return new(PublishSettings) }},
	opSetQuota:          {create: func() Command { return new(SetQuota) }},
	opRaiseFeatureLevel: {create: func() Command { return new(RaiseFeatureLevel) }},
	opReplaceAccess:     {create: func() Command { return new(ReplaceAccess) }},
	opSetSecret:         {create: func() Command { return new(SetSecret) }},
	opDeleteSecret:      {create: func() Command { return new(DeleteSecret) }},
	opPutLogin:          {create: func() Command { return new(PutLogin) }},
	opStageChunk:        {create: func() Command { return new(StageChunk) }},
	opCommitRestore:     {create: func() Command { return new(CommitRestore) }},
	opAbortRestore:      {create: func() Command { return new(AbortRestore) }},
	opAdvanceJob:        {create: func() Command { return new(AdvanceJob) }},
	opV3Write:           {create: func() Command { return new(V3Write) }},
	opCompact:           {create: func() Command { return new(Compact) }},
	opGrantLease:        {create: func() Command { return new(GrantLease) }},
	opRenewLeases:       {create: func() Command { return new(RenewLeases) }},
	opRevokeLease:       {create: func() Command { return new(RevokeLease) }},
	opRevert:            {create: func() Command { return new(Revert) }},
}

// opcodeOf returns the opcode of an encoded command, or 0 if b is too short.
func opcodeOf(b []byte) opcode {
	if len(b) < 2 {
		return 0
	}
	return opcode(b[0])<<8 | opcode(b[1])
}

// keyOp returns the operation of a KeyCommand, or 0 for any other opcode.
func (o opcode) keyOp() Op {
	op := Op(o)
	if o&familyMask == familyKeys && op.valid() {
		return op
	}
	return 0
}

// AppendCommand validates cmd and appends its encoding to dst: the family, then the payload. If the command is invalid,
// it returns dst unchanged and an error that wraps ErrLimit, ErrMalformed or ErrNewerVersion. The caller must have
// validated the operation of a [V3Write].
func AppendCommand(dst []byte, cmd Command) ([]byte, error) {
	if cmd == nil {
		return dst, fmt.Errorf("nil command: %w", ErrMalformed)
	}

	op := cmd.opcode()
	var encoder codec
	// For the frequent commands, size the buffer in advance, so that large values are copied only once. Calling fields directly,
	// not through the interface, keeps the codec off the heap.
	begin := func(size int) []byte { return append(slices.Grow(dst, size), byte(op>>8), byte(op)) }
	switch cmd := cmd.(type) {
	case *KeyCommand:
		encoder.out = begin(len(cmd.Path) + len(cmd.Value) + len(cmd.PrevValue) + keyCommandOverhead)
		cmd.fields(&encoder)
	case *V3Write:
		encoder.out = begin(v3WriteOverhead + opBytes(cmd.Op))
		cmd.fields(&encoder)
	default:
		encoder = codec{out: begin(0)}.run(cmd)
	}

	encoder.limit("command", len(encoder.out)-len(dst), MaxCommandBytes)
	if encoder.Err != nil {
		return dst, fmt.Errorf("command: %w", encoder.Err)
	}
	return encoder.out, nil
}

// DecodeCommand decodes and validates the output of AppendCommand. The result does not share memory with b. The error
// wraps ErrLimit, ErrMalformed, or ErrNewerVersion for an unknown operation.
func DecodeCommand(b []byte) (Command, error) {
	if len(b) == 0 {
		return nil, fmt.Errorf("empty command: %w", ErrMalformed)
	}
	if len(b) > MaxCommandBytes {
		return nil, fmt.Errorf("command of %d bytes is %w of %d", len(b), ErrLimit, MaxCommandBytes)
	}
	var d decodedCommand
	if err := d.decode(b[0], slices.Clone(b[1:])); err != nil {
		return nil, err
	}
	return d.command(), nil
}

// decodedCommand holds a KeyCommand by value, so that decoding a write does not allocate.
type decodedCommand struct {
	key   KeyCommand // its strings point into the payload
	other Command    // nil for a KeyCommand
}

// decode decodes and validates a command into d. The first byte of payload selects the operation within the family.
func (d *decodedCommand) decode(family byte, payload []byte) error {
	decoder := codec{Reader: wire.Reader{Rest: payload}, decoding: true}
	operation := decoder.Byte()
	op := opcode(family)<<8 | opcode(operation)

	switch {
	case family == 0 || operation == 0:
		decoder.Fail("operation 0")
	case op.keyOp() != 0:
		d.key.Op = op.keyOp()
		d.key.fields(&decoder)
	case op == opV3Write: // a direct call keeps the codec off the heap
		write := new(V3Write)
		write.fields(&decoder)
		d.other = write
	// An unknown operation is not corruption: a later release may have added it.
	case commandTypes[op].create == nil:
		return fmt.Errorf("command: family %d, operation %d: %w", family, operation, ErrNewerVersion)
	default:
		d.other = commandTypes[op].create()
		decoder = decoder.run(d.other)
	}

	if err := decoder.End(); err != nil {
		return fmt.Errorf("command: %w", err)
	}
	return nil
}

// command returns the command that d holds.
func (d *decodedCommand) command() Command {
	if d.other != nil {
		return d.other
	}
	return &d.key
}
