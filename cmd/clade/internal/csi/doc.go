// Package csi is the command 'clade csi'. The plugin itself is in cluster/csi.
package csi
