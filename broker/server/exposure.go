package server

import "context"

func (s *Server) exposure() string { return "" }

func (s *Server) watchExposure(context.Context) {}
