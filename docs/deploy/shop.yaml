# A cluster of three nodes. `kubernetes-validate --strict` accepts this file for the schemas of
# Kubernetes 1.31 and 1.37. It has not been applied to a cluster, so the behaviour of DNS and
# volumes follows only from Kubernetes' documentation.
apiVersion: v1
kind: Service
metadata:
  name: shop-peers
spec:
  clusterIP: None
  # A node is ready only with a quorum, and a pod otherwise has no DNS record until it is ready.
  # After a stop of all pods, none could find another. Give your clients a second Service without
  # this setting.
  publishNotReadyAddresses: true
  selector: { app: shop }
  ports:
    - { name: peers, port: 7100 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop
spec:
  serviceName: shop-peers
  replicas: 3
  # A pod's index is its node ID, so the ID stays with the volume. This needs Kubernetes 1.31.
  ordinals: { start: 1 }
  # By default, the second pod is created once the first is ready, which needs the second.
  podManagementPolicy: Parallel
  # With `Parallel`, a `RollingUpdate` can delete a healthy pod while another is down, and it
  # ignores the disruption budget. Two of three voters would be down. Use update.sh instead.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app: shop }
  template:
    metadata:
      labels: { app: shop }
    spec:
      terminationGracePeriodSeconds: 900
      securityContext:
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: shop }
      containers:
        - name: shop
          image: registry.example/shop:1.0
          # The program must receive SIGTERM itself. A shell that starts it must use `exec`.
          command: [shop, /etc/shop/shop.toml, $(NODE)]
          env:
            - name: NODE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - { name: STEADFAST_SOCKET, value: /run/shop/control.sock }
          ports:
            - { name: peers, containerPort: 7100 }
            - { name: status, containerPort: 7180 }
          readinessProbe:
            httpGet: { path: /ready, port: status }
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            httpGet: { path: /alive, port: status }
            periodSeconds: 10
            timeoutSeconds: 3
          volumeMounts:
            - { name: data, mountPath: /var/lib/shop }
            - { name: run, mountPath: /run/shop }
            - { name: config, mountPath: /etc/shop }
            # With `subPath`, a new secret would not reach a running pod.
            - { name: secret, mountPath: /etc/shop-secret, readOnly: true }
      volumes:
        - { name: run, emptyDir: {} }
        - { name: config, configMap: { name: shop } }
        # The mode is 0440. `fsGroup` lets the program read the file.
        - { name: secret, secret: { secretName: shop, defaultMode: 288 } }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
---
# An eviction, for an update or to drain a machine, is refused unless the other pods are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: shop }
