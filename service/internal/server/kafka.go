package server

import (
	"context"
	"fmt"

	"github.com/tidemark/tidemark/service/internal/kafka"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// CheckKafkaAdvertise returns the error with which Serve refuses c.KafkaAdvertise.
func (c Config) CheckKafkaAdvertise() error {
	_, err := c.advertised()
	return err
}

func (c Config) advertised() (wire.Address, error) {
	if c.KafkaAdvertise == "" {
		return wire.Address{}, nil
	}
	return wire.ParseAddress(c.KafkaAdvertise)
}

// serveKafka serves Config.Kafka until ctx ends. Without that listener, it only waits for ctx.
func (s *Server) serveKafka(ctx context.Context) error {
	c := s.config
	if c.Kafka == nil {
		<-ctx.Done()
		return nil
	}
	listener := kafkaListener{c.Kafka, &s.slots, s.hasTenants()}
	defer listener.Close()
	advertised, err := c.advertised()
	if err != nil {
		return fmt.Errorf("server: KafkaAdvertise: %w", err)
	}
	return kafka.Serve(ctx, listener, kafka.Config{
		Engine: c.Engine, Groups: s.groups, Guard: s.kafkaGuard, Logger: c.Logger, Metrics: s.metrics,
		Advertise: advertised, AutoCreate: c.AutoCreate, NumPartitions: max(c.NumPartitions, 1), Requests: &s.requests, Answers: &s.answers,
		AppendRate: s.appendRate, ReadRate: s.readRate,
		Stall: c.Limits.Stall, Idle: 2 * c.Limits.Idle, Shutdown: c.Limits.Shutdown,
	})
}
