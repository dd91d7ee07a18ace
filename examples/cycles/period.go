package cycles

import (
	"math"
	"math/cmplx"

	"gonum.org/v1/gonum/dsp/fourier"
)

// period returns the length of the strongest cycle in a series.
func period(series []float64) int {
	fft := fourier.NewFFT(len(series))
	waves := fft.Coefficients(nil, series)
	best := 1 // wave 0 is the mean
	for i := 2; i < len(waves); i++ {
		if cmplx.Abs(waves[i]) > cmplx.Abs(waves[best]) {
			best = i
		}
	}
	return int(math.Round(1 / fft.Freq(best)))
}
