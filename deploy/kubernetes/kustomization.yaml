# kubectl apply -k deploy/kubernetes
# Three voters on three machines. Take in what you need, and set the image and the size of the volumes here.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - base
components:
  # - loggers       # Loggers, which record the log without a vote
  # - diskstorage   # DiskStorage instead of Kvstore
  # - logfolder     # each replica also writes every command to a log of the application, before it answers
  # - one-machine   # all pods may run on one machine: kind, minikube
  # The last one, for it changes what stands before. Make the keys as deploy/kubernetes/keys says, or take insecure instead.
  - keys
images:
  - name: chorus
    newName: chorus
    newTag: 0.3.0
