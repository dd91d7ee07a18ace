package dashboard

import (
	"context"
	"fmt"
	"net/http"

	"farm/internal/base/text/present"
	"farm/tasks"
)

// servePicture sends a variable or the result of a task as an image.
func servePicture(w http.ResponseWriter, r *http.Request, v *visit) {
	ctx, cancel := context.WithTimeout(r.Context(), loadTimeout)
	defer cancel()
	file, err := loadPicture(ctx, v)
	if err != nil {
		http.Error(w, err.Error(), statusOf(err))
		return
	}
	w.Header().Set("Content-Type", http.DetectContentType(file))
	_, _ = w.Write(file) // an error means that the browser has left
}

// loadPicture returns the value that the arguments of the visit name, as an image file.
func loadPicture(ctx context.Context, v *visit) ([]byte, error) {
	release, err := reserveValue(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	value, err := readValue(ctx, v)
	if err != nil {
		return nil, err
	}
	picture := present.PictureOf(present.Value{JSON: value.JSON, Type: value.Type})
	if picture == nil {
		return nil, fmt.Errorf("%w: the value is not an image", tasks.ErrInvalid)
	}
	return picture.File()
}
