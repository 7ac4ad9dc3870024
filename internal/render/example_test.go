package render_test

import (
	"fmt"

	"holdfast/internal/render"
)

func ExampleValue() {
	text := render.Value("/service/db/config", `{"ttl":30,"slots":[]}`, false)
	fmt.Println(text.Format)
	fmt.Print(text.Body)
	// Output:
	// json
	// {
	//   "ttl": 30,
	//   "slots": []
	// }
}
