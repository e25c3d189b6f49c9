apiVersion: v2
name: clade-csi
description: The CSI driver and the storage nodes of Clade, highly available block storage over AoE and NVMe/TCP
type: application
version: 0.17.0
appVersion: 0.17.0
kubeVersion: ">=1.31.0-0"
