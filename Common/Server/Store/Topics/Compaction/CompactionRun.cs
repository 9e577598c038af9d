using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Common.Store;

/// <summary>
/// One look at a partition, and the pass that may follow: it surveys the keys, and then makes the KEEP steps that copy
/// the messages which stay. <see cref="Take"/> and <see cref="Turn"/> run without the lock of the state, and nothing
/// else meanwhile.
/// </summary>
internal sealed class CompactionRun
{
    private readonly CompactionPlan _plan;
    private readonly KeySurvey _survey;
    private readonly BlockBuilder _block = new();
    private readonly Queue<TopicStep> _steps = [];
    private readonly bool _resumes;
    private readonly ulong _from;
    private readonly int _blockBytesMax;
    private readonly long _blockMicrosMax;

    // Messages are numbered without holes, so that the survey needs one bit for each.
    private readonly Dictionary<Block, long> _firstNumbers = [];
    private readonly (ulong Offset, long Number) _firstOriginal;

    private long _cutoffMicros;
    private ulong _position;
    private bool _isCopying;
    private bool _hasBegunPass;

    public CompactionRun(CompactionPlan plan, CompactionOptions options)
    {
        _plan = plan;
        Partition partition = plan.Partition;
        CompactionProgress progress = partition.Compaction ?? new CompactionProgress();
        _resumes = progress.HasCursor;
        _position = _from = Math.Max(progress.Cursor, partition.First);
        // With a later horizon, a value before the cursor would outlive its tombstone.
        _hasBegunPass = _resumes;
        Horizon = _hasBegunPass ? progress.Horizon : plan.Round?.Horizons[partition] ?? partition.End;
        _cutoffMicros = _hasBegunPass ? long.MaxValue : plan.CutoffMicros;

        long number = 0;
        foreach (Block block in partition.Blocks)
        {
            _firstNumbers[block] = number;
            number += block.Info.Count;
        }
        _firstOriginal = (partition.FirstOriginal, number);
        int keysMax = (int)Math.Clamp(partition.MessageCount, 1, (ulong)options.KeysMax);
        _survey = new KeySurvey(keysMax, plan.TombstonesUntil);

        // Retention removes only whole blocks.
        Topic topic = partition.Topic;
        _blockBytesMax = (int)Math.Min(options.BlockBytes, ExtentSizes.BytesMax(topic.Settings));
        _blockMicrosMax = topic.AgeMicros > 0 ? topic.AgeMicros / ExtentSizes.CountMin : long.MaxValue;
    }

    public CompactionPlan Plan => _plan;

    /// <summary>Where the pass ends. The first round of the survey lowers it to the messages that are old enough.
    /// </summary>
    public ulong Horizon { get; private set; }

    /// <summary>The time of the message at the horizon; null if there was none.</summary>
    public long? NextMicros { get; private set; }

    /// <summary>What was found, once the survey has ended.</summary>
    public KeySurvey Survey => _survey;

    /// <summary>Whether the survey has led to a pass.</summary>
    public bool IsPass => _isCopying;

    /// <summary>Whether all is read.</summary>
    public bool HasEnded { get; private set; }

    /// <summary>The steps that are ready, without their topic, partition and <see cref="KeepStep.After"/>.</summary>
    public Queue<TopicStep> Steps => _steps;

    /// <summary>
    /// The length of the messages that the pass removes. Tombstones count if it sets the mark by which they go later.
    /// </summary>
    public long GoingBytes => _survey.TotalBytes - _survey.KeptBytes
        + (_plan.SetsMark ? _survey.TombstoneBytes : 0);

    /// <summary>What to read next: a block, or else the messages at an offset. Null at the horizon.</summary>
    public (Block? Block, ulong Offset)? FindNext()
    {
        Partition partition = _plan.Partition;
        _position = Math.Max(_position, partition.First);
        while (_position < Horizon && partition.FindBlock(_position) is { } block)
        {
            long number = _firstNumbers[block];
            if (!_isCopying || _survey.NextKept(number) < number + block.Info.Count)
                return (block, _position);
            _position = block.End;
        }
        _position = Math.Max(_position, partition.FirstOriginal);
        if (_isCopying)
            _position += (ulong)(_survey.NextKept(NumberOf(_position)) - NumberOf(_position));
        return _position < Horizon ? (null, _position) : null;
    }

    /// <summary>Takes what <see cref="FindNext"/> has named.</summary>
    /// <param name="block">The block, if it was one.</param>
    /// <param name="batches">Its plain batches; the first may begin before the offset.</param>
    public void Take(Block? block, IReadOnlyList<TopicBatch> batches)
    {
        long number = block is null ? NumberOf(batches[0].Offset) : _firstNumbers[block];
        foreach (TopicBatch batch in batches)
        {
            if (block is null && batch.TimeMicros > _cutoffMicros && _position < Horizon)
            {
                Horizon = _position;
                NextMicros = batch.TimeMicros;
            }
            var messages = new WireReader(batch.Messages.Span);
            for (ulong offset = batch.Offset; offset < Horizon && messages.Read(); offset++, number++)
            {
                if (offset < _position)
                    continue;
                if (!_isCopying)
                    _survey.Add(number, offset, messages.Bytes);
                else if (!_survey.IsRemoved(number))
                    Keep(offset, batch, messages.Bytes);
                _position = offset + 1;
            }
        }
    }

    /// <summary>Goes on at the horizon: with another round, with the pass, or not at all. May take some time.</summary>
    public void Turn()
    {
        _position = _from;
        _cutoffMicros = long.MaxValue;
        if (_isCopying)
        {
            // A resumed pass does not know what came before its cursor.
            AddStep(Horizon).KeepsTombstones = _resumes || _survey.TombstoneBytes > 0;
            HasEnded = true;
        }
        else if (!_survey.EndRound())
        {
            bool isWorthwhile = GoingBytes > 0 && GoingBytes >= _survey.TotalBytes * _plan.GoingShareMin;
            _isCopying = _resumes || isWorthwhile || (_plan.AlwaysCopies && _survey.TotalBytes > 0);
            HasEnded = !_isCopying;
        }
    }

    private long NumberOf(ulong offset) => _firstOriginal.Number + (long)(offset - _firstOriginal.Offset);

    private void Keep(ulong offset, TopicBatch batch, ReadOnlySpan<byte> message)
    {
        long timeMicros = batch.TimeMicros;
        bool isFull = _block.BytesWith(message) > _blockBytesMax || timeMicros - _block.FirstMicros > _blockMicrosMax;
        if (isFull && !_block.IsEmpty)
            AddStep(until: offset);
        _block.Add(offset, timeMicros, message, (BatchCodec)batch.Codec);
    }

    private KeepStep AddStep(ulong until)
    {
        var step = new TopicStep { Kind = TopicStep.Types.Kind.Keep, Keep = new KeepStep { Until = until } };
        if (!_block.IsEmpty)
            (step.Keep.Block, step.Messages) = _block.Finish();
        if (!_hasBegunPass)
        {
            step.Keep.Horizon = Horizon;
            step.Keep.TombstonesUntil = _plan.TombstonesUntil;
        }
        _hasBegunPass = true;
        _steps.Enqueue(step);
        return step.Keep;
    }
}
