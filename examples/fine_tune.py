"""Fine-tune a small model on several hosts, with the model cache, the logs and the checkpoints on a mounted folder.

It needs `pip install torch transformers tensorboard`, and mounts with the write type ASYNC_THROUGH. On each host:

    export HF_HOME=~/runs/huggingface
    torchrun --nnodes 2 --node-rank N --master-addr FIRST_HOST fine_tune.py ~/runs/reviews >> ~/runs/host-N.log 2>&1

After a crash, the same command resumes from the latest checkpoint. `tensorboard --logdir ~/runs/reviews/events` shows
the loss on any host.
"""

import argparse
import os
import random
import shutil
from pathlib import Path

import torch
from torch import distributed
from torch.distributed import checkpoint
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict
from torch.utils.tensorboard import SummaryWriter
from transformers import AutoModelForSequenceClassification, AutoTokenizer

THINGS = ("film", "book", "meal", "hotel", "concert", "journey")
VERDICTS = (("dull", "awful", "a waste of time"), ("superb", "lovely", "worth every cent"))


def batch_for(seed: int) -> tuple[list[str], list[int]]:
    """Return reviews and their labels; put your own data here."""
    draw = random.Random(seed)
    labels = [draw.randrange(2) for _ in range(8)]
    return [f"The {draw.choice(THINGS)} was {draw.choice(VERDICTS[label])}." for label in labels], labels


class Checkpoints:
    """A folder for each checkpoint, and the file `latest`, which names one that the bucket has."""

    def __init__(self, folder: Path, model: torch.nn.Module, optimizer: torch.optim.Optimizer) -> None:
        self.folder, self.model, self.optimizer = folder, model, optimizer
        self.latest = folder / "latest"

    def resume(self) -> int:
        """Load the latest checkpoint, and return its step; 0 if there is none."""
        step = int(self.latest.read_text()) if self.latest.exists() else 0
        if step:
            checkpoint.load(state := self._state(), checkpoint_id=self.folder / f"step-{step}")
            set_state_dict(self.model, self.optimizer, **state)
        if distributed.get_rank() == 0:
            self._keep_only(step)  # a crash may have left half of a later one
        distributed.barrier()
        return step

    def save(self, step: int) -> None:
        new = self.folder / f"step-{step}.tmp"
        checkpoint.save(self._state(), checkpoint_id=new)  # returns when each rank has written its shard
        if distributed.get_rank() == 0:  # with large checkpoints, leave this to a thread
            wait_until_stored(new.rename(new.with_suffix("")))
            (mark := self.folder / "latest.tmp").write_text(str(step))
            wait_until_stored(mark.replace(self.latest))
            self._keep_only(step)

    def _state(self) -> dict:
        of_model, of_optimizer = get_state_dict(self.model, self.optimizer)
        return {"model_state_dict": of_model, "optim_state_dict": of_optimizer}

    def _keep_only(self, step: int) -> None:
        for other in set(self.folder.glob("step-*")) - {self.folder / f"step-{step}"}:
            shutil.rmtree(other)


def wait_until_stored(path: Path) -> None:
    os.getxattr(path, "system.alluxio.persisted")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("run", type=Path, help="a folder on the mount")
    parser.add_argument("--model", default="sentence-transformers/all-MiniLM-L6-v2")
    parser.add_argument("--steps", type=int, default=60)
    parser.add_argument("--save-every", type=int, default=20)
    options = parser.parse_args()
    distributed.init_process_group("gloo")
    rank, ranks = distributed.get_rank(), distributed.get_world_size()

    # One host downloads each file, while the others wait for its lock.
    tokenizer = AutoTokenizer.from_pretrained(options.model)
    model = torch.nn.parallel.DistributedDataParallel(AutoModelForSequenceClassification.from_pretrained(options.model))
    optimizer = torch.optim.AdamW(model.train().parameters(), lr=1e-4)
    checkpoints = Checkpoints(options.run / "checkpoints", model, optimizer)
    first = checkpoints.resume() + 1
    print(f"rank {rank} begins at step {first}", flush=True)

    with SummaryWriter(options.run / f"events/rank-{rank}", purge_step=first) as events:
        for step in range(first, options.steps + 1):
            torch.manual_seed(seed := step * ranks + rank)  # so a resumed job computes the same
            texts, labels = batch_for(seed)
            loss = model(**tokenizer(texts, padding=True, return_tensors="pt"), labels=torch.tensor(labels)).loss
            loss.backward()
            optimizer.step()
            optimizer.zero_grad()
            events.add_scalar("loss", loss.item(), step)
            print(f"step {step}: loss {loss.item():.4f}", flush=True)
            if step % options.save_every == 0 or step == options.steps:
                events.flush()
                checkpoints.save(step)
    distributed.barrier()
    distributed.destroy_process_group()


if __name__ == "__main__":
    main()
