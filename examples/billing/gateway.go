package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/url"
)

// httpGateway is the URL of a gateway. If it is empty, the requests go to the log.
type httpGateway string

func (g httpGateway) Charge(ctx context.Context, key string, p Payment, cents int) error {
	return g.post(ctx, key, fmt.Sprintf("/charges/%s/%s/%d", p.Customer, p.Month, cents))
}

func (g httpGateway) Send(ctx context.Context, key string, l Letter) error {
	return g.post(ctx, key, "/mails/"+l.To+"/"+url.PathEscape(l.Subject))
}

func (g httpGateway) post(ctx context.Context, key, path string) error {
	if g == "" {
		log.Printf("POST %s with the key %s", path, key)
		return nil
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, string(g)+path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Idempotency-Key", key)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("POST %s: %s", path, response.Status)
	}
	return nil
}
