#!/bin/sh
# fetch_torch.sh DIR [all]: makes a Python environment in DIR with PyTorch for the CPU, transformers and TensorBoard;
# with `all` also DLIO and TensorFlow. Needs micromamba, and up to 3 GB.
# PyPI's PyTorch, and DLIO's own requirements, would bring the libraries of NVIDIA.
set -e
folder=$1
[ -n "$folder" ] || { echo "usage: fetch_torch.sh DIR [all]" >&2; exit 2; }
case $folder in /*) ;; *) folder=$PWD/$folder ;; esac
conda() { micromamba "$@" -q -y -p "$folder" --override-channels -c conda-forge; }
install() { "$folder/bin/python" -m pip install -q --no-warn-conflicts --only-binary :all: "$@"; }

if [ ! -f "$folder/.training" ]; then
  if [ -d "$folder/conda-meta" ]; then verb=install; else verb=create; fi
  conda "$verb" python=3.11 'pytorch=2.13.*=cpu_generic*' safetensors pip
  install transformers==5.27.1 huggingface-hub==2.8.0 tensorboard==2.22.0
  touch "$folder/.training"
fi
if [ "$2" = all ] && [ ! -f "$folder/.complete" ]; then
  conda install mpi4py mpich h5py pillow psutil pandas hydra-core
  install --no-deps dlio-benchmark==2.0.0 pydftracer==1.0.2
  install 'tensorflow-cpu==2.22.*'
  touch "$folder/.complete"
fi
