using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Shards;

/// <summary>The next version of a shard map, while it is being made. It does no I/O and reads no clock.</summary>
internal sealed class ShardPlanner
{
    /// <summary>Most groups of a store.</summary>
    public const int GroupsMax = 64;

    /// <summary>Longest name of a group.</summary>
    public const int NameLengthMax = 32;

    /// <summary>Versions whose changes the map keeps.</summary>
    public const int HistoryVersions = 256;

    // Groups that have left stay in the map for the subscribers that still read their logs.
    private const int GoneGroupsMax = 64;

    private readonly ShardRange[] _slots;
    private readonly List<string> _topics = [];

    /// <summary>Begins the version after a map.</summary>
    public ShardPlanner(ShardLayout layout)
    {
        Map = layout.Map.Clone();
        Map.Version++;
        _slots = [.. Enumerable.Range(0, ShardSlots.Count).Select(slot => layout[slot].Clone())];
    }

    /// <summary>The map, except for its ranges.</summary>
    public ShardMap Map { get; }

    private IEnumerable<ShardGroup> Staying => Map.Groups.Where(group => !group.Leaving);

    /// <summary>What the map says about a slot; may be changed.</summary>
    public ShardRange this[int slot] => _slots[slot];

    /// <summary>The first map of a store: the home has all slots.</summary>
    /// <exception cref="ShardException">The name is invalid.</exception>
    public static ShardLayout First(ShardGroup home)
    {
        CheckName(home.Name);
        var map = new ShardMap { Store = home.ClusterId, Version = 1, Groups = { home.Clone() } };
        (map.Groups[0].Number, map.Groups[0].Joined) = (1, 1);
        map.Ranges.Add(new ShardRange { Count = ShardSlots.Count, Owner = 1, Wanted = 1 });
        map.History.Add(new ShardEvent { Version = 1, Text = $"{home.Name} became the home" });
        return ShardLayout.Parse(map.ToByteString())!;
    }

    /// <summary>Adds a group, or lets one that has left come back.</summary>
    /// <exception cref="ShardException">It cannot join.</exception>
    public void Join(ShardGroup group)
    {
        CheckName(group.Name);
        ShardGroup? known = Map.Groups.FirstOrDefault(other => other.ClusterId == group.ClusterId);
        if (known is { Leaving: false })
            throw new ShardException($"that cluster has already joined, as group {known.Name}");
        if (Map.Groups.Any(other => !other.Gone && other.Name == group.Name && other.ClusterId != group.ClusterId))
            throw new ShardException($"there is already a group {group.Name}", "Choose another name");
        if (known is not { Gone: false } && Map.Groups.Count(other => !other.Gone) >= GroupsMax)
            throw new ShardException($"a store can have at most {GroupsMax} groups", "Let another group leave first");
        if (known is null)
        {
            uint number = Map.Groups.Max(other => other.Number) + 1;
            known = new ShardGroup { Number = number, ClusterId = group.ClusterId, Joined = Map.Version };
            known.JoinIndex = group.JoinIndex;
            Map.Groups.Add(known);
        }
        (known.Name, known.Leaving, known.Gone) = (group.Name, false, false);
        known.Members.Clear();
        known.Members.AddRange(group.Members);
        if (Map.Groups.Count(other => other.Gone) > GoneGroupsMax)
            Map.Groups.Remove(Map.Groups.First(other => other.Gone));
        Balance();
        Note($"{group.Name} joins");
    }

    /// <summary>Sets a group's share to 0. A second call gives up on one that is empty and down.</summary>
    /// <exception cref="ShardException">It cannot leave.</exception>
    public void Leave(string name)
    {
        ShardGroup group = Named(name);
        if (group.Leaving)
        {
            if (!IsEmptied(group))
            {
                throw new ShardException(
                    group == Map.Groups[0] && !HasSlots(group)
                        ? $"{name} has already given away its slots; it holds the map, and must keep running"
                        : $"{name} is already leaving",
                    "Client shards status shows the groups");
            }
            MarkGone(group.Number);
            return;
        }
        if (Staying.Count() == 1)
            throw new ShardException($"{name} is the last group, so its keys cannot move", "Join a group first");
        uint[] pinned = [.. SlotsWhere(slot => slot.Pinned && slot.Wanted == group.Number)];
        if (pinned.Length > 0)
        {
            throw new ShardException(
                $"slots are pinned to {name}: {ShardSlots.Text(pinned)}",
                "Remove each pin: Client shards move SLOT auto");
        }
        RefuseTopics(slot => _slots[slot].Owner == group.Number, $"{name} cannot leave: it holds");
        group.Leaving = true;
        Balance();
        Note($"{name} leaves");
    }

    /// <summary>Whether a leaving group has nothing left, and is not the home.</summary>
    public bool IsEmptied(ShardGroup group) =>
        group is { Leaving: true, Gone: false } && group.Number != Map.Groups[0].Number && !HasSlots(group);

    /// <summary>A group that is emptied may be switched off.</summary>
    public void MarkGone(uint number)
    {
        ShardGroup group = Group(number);
        group.Gone = true;
        Note($"{group.Name} has left");
    }

    /// <summary>Pins a slot to a group, or with null leaves its place to the balance again.</summary>
    /// <exception cref="ShardException">There is no such slot or group.</exception>
    public void Pin(int slot, string? name)
    {
        if (slot is < 0 or >= ShardSlots.Count)
            throw new ShardException($"the slot must be between 0 and {ShardSlots.Count - 1}");
        ShardGroup? group = name is null ? null : Named(name);
        if (group is { Leaving: true })
            throw new ShardException($"{name} is leaving, and takes no slots", "Name another group");
        if (group is not null && group.Number != _slots[slot].Owner)
            RefuseTopics(other => other == slot, $"slot {slot} cannot move: it holds");
        (_slots[slot].Pinned, _slots[slot].Wanted) = (group is not null, group?.Number ?? _slots[slot].Wanted);
        Balance();
        Note(group is null ? $"slot {slot} is no longer pinned" : $"slot {slot} is pinned to {name}");
    }

    /// <summary>Marks the slots in which a group has topics. <see cref="Balance"/> then moves others.</summary>
    /// <param name="group">Its number.</param>
    /// <param name="report">Its report, with the topics.</param>
    /// <returns>Whether that changed the map.</returns>
    public bool NoteTopics(uint group, ShardReport report)
    {
        _topics.AddRange(report.Topics.Where(topic => _slots[ShardTopics.SlotOf(topic)].Owner == group));
        HashSet<uint> held = [.. report.TopicSlots];
        uint[] changed =
            [.. SlotsWhere(slot => slot.Owner == group).Where(slot => _slots[slot].HasTopics != held.Contains(slot))];
        foreach (uint slot in changed)
            _slots[slot].HasTopics = held.Contains(slot);
        return changed.Length > 0;
    }

    /// <summary>Begins a move.</summary>
    public void Plan(IEnumerable<uint> slots, uint source, uint target, ulong bytes)
    {
        Map.Move = new ShardMove { Number = Map.Version, Source = source, Target = target, Bytes = bytes };
        Map.Move.Slots.AddRange(slots.Order());
        Map.Obstacle = "";
    }

    /// <summary>Ends the move before it is decided.</summary>
    public void GiveUp(string obstacle)
    {
        (Map.Move, Map.Obstacle) = (null, obstacle);
        Balance();
    }

    /// <summary>Notes where the source has released the slots of the move, for readers of changes.</summary>
    public void NoteRelease(ulong index)
    {
        Group(Map.Move.Source).ReleaseIndex = index;
        if (Map.FirstReleaseIndex == 0)
            Map.FirstReleaseIndex = index;
    }

    /// <summary>Ends the move: its target serves the slots.</summary>
    public void Finish(long versionOffset)
    {
        ShardMove move = Map.Move;
        foreach (ShardRange slot in move.Slots.Select(slot => _slots[slot]))
        {
            (slot.Owner, slot.Epoch, slot.VersionOffset) = (move.Target, slot.Epoch + 1, versionOffset);
            slot.HasTopics = false;
        }
        (Map.Move, Map.Obstacle) = (null, "");
        ShardEvent moved = Note($"moved from {Group(move.Source).Name} to {Group(move.Target).Name}");
        moved.Slots.AddRange(move.Slots);
        moved.FormerOwner = move.Source;
    }

    /// <summary>The group with a number.</summary>
    public ShardGroup Group(uint number) => Map.Groups.First(group => group.Number == number);

    /// <summary>The group with a name.</summary>
    /// <exception cref="ShardException">There is none.</exception>
    public ShardGroup Named(string name) => Map.Groups.FirstOrDefault(group => !group.Gone && group.Name == name)
        ?? throw new ShardException(
            $"there is no group {name}",
            $"The groups are {string.Join(", ", Map.Groups.Where(group => !group.Gone).Select(group => group.Name))}");

    /// <summary>Adds a line to the history.</summary>
    public ShardEvent Note(string text)
    {
        Map.History.Add(new ShardEvent { Version = Map.Version, Text = text });
        return Map.History[^1];
    }

    /// <summary>The map as it is now.</summary>
    /// <exception cref="ShardException">It has become too large.</exception>
    public ShardLayout ToLayout()
    {
        while (Map.History.Count > 0 && Map.History[0].Version + HistoryVersions <= Map.Version)
            Map.History.RemoveAt(0);
        Map.Ranges.Clear();
        foreach (ShardRange slot in _slots)
        {
            slot.Count = Map.Ranges.Count > 0 ? Map.Ranges[^1].Count : 0;
            if (Map.Ranges.Count == 0 || !slot.Equals(Map.Ranges[^1]))
                Map.Ranges.Add(new ShardRange(slot) { Count = 0 });
            Map.Ranges[^1].Count++;
        }
        return ShardLayout.Parse(Map.ToByteString())
            ?? throw new ShardException($"the shard map would exceed {ShardLayout.BytesMax} bytes, or be inconsistent");
    }

    /// <summary>Chooses the fewest moves that give the groups equal shares, as far as pins and topics allow.</summary>
    public void Balance()
    {
        // From the owners and not from earlier wishes, so that a second join does not move a slot twice.
        foreach (ShardRange slot in _slots.Where(slot => !slot.Pinned))
            slot.Wanted = slot.Owner;
        foreach (uint slot in Map.Move?.Slots.Where(slot => !_slots[slot].Pinned) ?? [])
            _slots[slot].Wanted = Map.Move!.Target;
        Dictionary<uint, int> surplus = Map.Groups.ToDictionary(
            group => group.Number, group => _slots.Count(slot => slot.Wanted == group.Number));
        foreach ((uint number, int share) in Shares(surplus))
            surplus[number] -= share;
        for (int at = _slots.Length - 1; at >= 0; at--)
        {
            ShardRange slot = _slots[at];
            if (IsFixed(slot) || surplus[slot.Wanted] <= 0)
                continue;
            surplus[slot.Wanted]--;
            slot.Wanted = Staying.First(group => surplus[group.Number] < 0).Number;
            surplus[slot.Wanted]++;
        }
    }

    private static void CheckName(string name)
    {
        if (name.Length is 0 or > NameLengthMax || name == "auto" || !char.IsAsciiLetterLower(name[0])
            || !name.All(letter => char.IsAsciiLetterLower(letter) || char.IsAsciiDigit(letter) || letter == '-'))
        {
            throw new ShardException(
                $"the name of a group must have 1 to {NameLengthMax} lowercase letters, digits and hyphens, begin with "
                    + "a letter, and not be auto");
        }
    }

    private void RefuseTopics(Func<int, bool> inSlot, string cause)
    {
        if (_topics.FindAll(topic => inSlot(ShardTopics.SlotOf(topic))) is { Count: > 0 } topics)
        {
            throw new ShardException(
                $"{cause} {ShardTopics.Text(topics)}",
                "Topics do not move between groups. Delete them first, with Client topic delete");
        }
    }

    // A leaving group has no share, so its slots stay wanted elsewhere, and the mover reports their topics.
    private bool IsFixed(ShardRange slot) =>
        slot.Pinned || (slot.HasTopics && slot.Wanted == slot.Owner && !Group(slot.Owner).Leaving);

    // Each other slot goes to a group with the smallest share: first one that has a slot to keep, then the oldest.
    private Dictionary<uint, int> Shares(Dictionary<uint, int> present)
    {
        Dictionary<uint, int> shares = Staying.ToDictionary(
            group => group.Number, group => _slots.Count(slot => slot.Wanted == group.Number && IsFixed(slot)));
        for (int left = _slots.Count(slot => !IsFixed(slot)); left > 0; left--)
            shares[shares.Keys.MinBy(number => (shares[number], shares[number] >= present[number], number))]++;
        return shares;
    }

    private bool HasSlots(ShardGroup group) =>
        Map.Move?.Target == group.Number || _slots.Any(slot => slot.Owner == group.Number);

    private IEnumerable<uint> SlotsWhere(Func<ShardRange, bool> holds) =>
        Enumerable.Range(0, _slots.Length).Where(slot => holds(_slots[slot])).Select(slot => (uint)slot);
}
