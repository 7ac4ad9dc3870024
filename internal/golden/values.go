package golden

import (
	"fmt"
	"hash/crc32"
	"reflect"
	"strings"
	"time"
)

// Examples returns values of the struct type T that distinguish all of its exported fields, including any that are added
// later. A field's value is derived from its name. The first example has no boolean set, and each of the others has one.
func Examples[T any]() []*T {
	var examples []*T
	for chosen := 0; ; chosen++ {
		example := new(T)
		booleans := fill(reflect.ValueOf(example).Elem(), "")
		if chosen > 0 {
			booleans[chosen-1].SetBool(true)
		}
		examples = append(examples, example)
		if chosen == len(booleans) {
			return examples
		}
	}
}

// fill sets everything in v but the booleans, which it returns.
func fill(v reflect.Value, name string) (booleans []reflect.Value) {
	number := 1000 + crc32.ChecksumIEEE([]byte(name))%9000 // two bytes, so that the byte order matters
	switch kind := v.Kind(); {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1_700_000_000+int64(number), 123_456_789).UTC()))
	case v.Type() == reflect.TypeFor[[]byte]():
		v.SetBytes([]byte(name))
	case v.CanInt():
		v.SetInt(int64(number))
	case v.CanUint():
		v.SetUint(uint64(number))
	case kind == reflect.String:
		v.SetString(name)
	case kind == reflect.Bool:
		return []reflect.Value{v}
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return fill(v.Elem(), name)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		return fill(v.Index(0), name)
	case kind == reflect.Array:
		for i := range v.Len() {
			booleans = append(booleans, fill(v.Index(i), fmt.Sprint(name, i))...)
		}
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			booleans = append(booleans, fill(value, strings.TrimPrefix(name+"."+field.Name, "."))...)
		}
	default:
		panic(fmt.Sprintf("golden: cannot create an example of %s, which is a %v", name, v.Type()))
	}
	return booleans
}

// Format formats a value on one line, and follows pointers. It omits fields that are unexported or zero, so a new field
// does not change the text of earlier examples.
func Format(value any) string {
	switch value := value.(type) {
	case []byte:
		return fmt.Sprintf("%+q", value)
	case time.Time:
		return value.UTC().Format(time.RFC3339Nano)
	}
	var parts []string
	switch v := reflect.Indirect(reflect.ValueOf(value)); v.Kind() {
	case reflect.String:
		return fmt.Sprintf("%+q", v.String())
	case reflect.Slice:
		for i := range v.Len() {
			parts = append(parts, Format(v.Index(i).Interface()))
		}
		return "[" + strings.Join(parts, " ") + "]"
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() && !value.IsZero() {
				parts = append(parts, field.Name+":"+Format(value.Interface()))
			}
		}
		if err, ok := value.(error); ok && len(parts) == 0 {
			return Format(err.Error())
		}
		return "{" + strings.Join(parts, " ") + "}"
	}
	return fmt.Sprint(value)
}
